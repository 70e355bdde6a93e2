"""The scripts of cluster/ with a relative folder in PATH. Programs are stand-ins."""

from tests.helpers.scripted import ENGINE, Machine


def test_a_kubectl_in_a_relative_folder_of_the_path_is_linked_by_its_whole_path(tmp_path):
    machine = Machine(tmp_path)
    machine.has("docker", ENGINE)
    machine.has("kind", "exit 0")
    machine.script("cluster/images/build.sh", "printf 'a:1\\nb:1\\nc:1\\n'")
    machine.script(tmp_path / "tools/kubectl", "echo Client Version: v1.34.3")
    machine.variables["PATH"] = f"{machine.programs}:tools"
    done = machine.up("--name", "x", "--images")
    assert (done.returncode, done.stderr) == (0, "")
    assert (machine.cache / "kind/x/bin/kubectl").samefile(tmp_path / "tools/kubectl")
