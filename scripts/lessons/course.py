"""Make or update an nbgrader course: ``scripts/lessons/course.py DIRECTORY [LESSONS]``.

Each lesson becomes an assignment, and so do the project and each notebook in the folder LESSONS.
`make course` installs what this script needs.
"""

import sys
from pathlib import Path

from pghc.course.marking.assignments import files_of_assignment
from pghc.course.marking.configuration import update_configuration
from pghc.course.marking.course_folder import update_assignments
from pghc.course.marking.inventory import inventory
from pghc.errors import BadInput

ROOT = Path(__file__).resolve().parents[2]
LESSONS = ROOT / "notebooks"


def read_assignments(own_folders: list[Path]) -> dict[str, dict[str, bytes]]:
    """The files of each assignment. Raises `BadInput`."""
    assignments = {}
    for lesson in [*sorted(LESSONS.glob("[0-9]-*/*.ipynb")), *LESSONS.glob("project/*.ipynb")]:
        assignments[lesson.stem] = files_of_assignment(lesson, LESSONS / "solutions")
    for folder in own_folders:
        lessons = sorted(folder.glob("*.ipynb"))
        if not lessons:
            raise BadInput(f"{folder} has no notebook", "Name the folder of your lessons.")
        for lesson in lessons:
            if lesson.stem in assignments:
                raise BadInput(f"{lesson} has the name of another assignment", "Rename it.")
            assignments[lesson.stem] = files_of_assignment(lesson, folder / "solutions")
    return assignments


def main() -> int:
    if len(sys.argv) < 2:
        sys.stderr.write(f"{__doc__}\n")
        return 2
    course, *own_folders = (Path(each).expanduser() for each in sys.argv[1:])  # zsh leaves the ~ in COURSE=~/x
    try:
        assignments = read_assignments(own_folders)
        listing: list[str] = []
        for folder in own_folders:
            listing += inventory(folder, {each.stem: assignments[each.stem] for each in sorted(folder.glob("*.ipynb"))})
        listing += update_configuration(course)
    except BadInput as error:
        sys.stderr.write(f"{error}\nThe course was not changed.\n")
        return 2
    for message in [*listing, *update_assignments(course, assignments)]:
        sys.stdout.write(f"{message}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
