"""A command that adminctl suggests can be pasted into a shell."""

import re
import subprocess

from gateway_node import PATIENCE, Node, main, run


def suggested(command: list[str], pattern: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    found = re.search(pattern, done.stderr)
    assert found, done
    return found[1]


def test_a_stream_that_begins_with_a_dash_is_read_as_suggested(node: Node) -> None:
    node.adminctl("stream", "ensure", "--", "-x")
    node.adminctl("pub", "--", "-x", "apple")
    hint = suggested(node.command("consume", "--", "-x"), r"group: adminctl ([^)]*)\)")
    assert run("sh", "-c", f'"$@" {hint}', "sh", *node.command()) == "apple\n"


def test_a_folder_and_a_name_to_confirm_pass_a_shell_unchanged(node: Node) -> None:
    def words(hint: str) -> list[str]:
        return run("sh", "-c", f"printf '%s\\n' {hint}").splitlines()

    name = "it's $HOME; *>\"x\""
    folder = node.dir / name
    folder.mkdir()
    hint = suggested([str(node.program), "--dir", str(folder), "stream", "ls"], "start it: (.*)")
    assert words(hint) == ["adminctl", "up", "--detach", "--dir", str(folder)]
    hint = suggested(node.command("stream", "delete", name), r"confirm: (.*) \(see")
    assert words(hint) == ["--yes", name]


if __name__ == "__main__":
    main(globals())
