"""The settings of the Jupyter server in the image, with or without a hub."""

from pathlib import Path

c = get_config()  # noqa: F821 (Jupyter defines it for a configuration file)

c.ServerApp.jpserver_extensions = {
    "pghc": True,
    # Of nbgrader's pages, a student needs only the list of assignments. The Dockerfile removes the others' controls
    "nbgrader.server_extensions.course_list": False,
    "nbgrader.server_extensions.validate_assignment": False,
    "pghc.course.marking.validate_button": True,
    "nbgrader.server_extensions.formgrader": False,
    "pghc.course.marking.manual_marks": Path("nbgrader_config.py").exists(),  # a teacher starts in the course
}
c.LabApp.custom_css = True
# Each closed notebook keeps a kernel of 160 MB. The cluster belongs to the server, so a kernel may end
c.MappingKernelManager.cull_idle_timeout = 3600
# SQLite hangs on some NFS homes
c.NotebookNotary.db_file = ":memory:"
