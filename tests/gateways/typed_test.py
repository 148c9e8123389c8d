"""A script does the same wherever its output goes. Only a typed command gets other defaults."""

import shlex
import shutil
import subprocess

from gateway_node import Node, Skipped, main
from kafka_commands_test import VALUES, fill, values
from terminal import Done, in_terminal


def at_prompt(node: Node, line: str, answer: str = "") -> Done:
    """Let an interactive bash run the line in the node's folder. CTL stands for adminctl."""
    line = line.replace("CTL", shlex.join(map(str, node.command())))
    shell = "setsid", "--wait", "--ctty", "bash", "--norc", "-ic"
    return in_terminal([*shell, f"cd {node.dir}; {line}; exit"], answer, {"HISTFILE": ""})


def in_script(node: Node, line: str) -> Done:
    return at_prompt(node, f'sh -c "{line}; exit"')


def check_reading(node: Node, topic: str, *lines: str) -> None:
    fill(node, topic)
    for line in lines:
        for is_typed, wanted in (True, VALUES), (False, values(node, topic, "--partition 0")):
            done = at_prompt(node, line) if is_typed else in_script(node, line)
            assert sorted((node.dir / "got").read_text().split()) == wanted, (line, done)
            assert ("only partition 0" in done.text) != is_typed, (line, done)


def test_only_a_typed_command_takes_the_whole_topic(node: Node) -> None:
    piped = "true | CTL read all | sort > got"
    check_reading(node, "all", "CTL read all > got", piped)
    assert "only partition 0" in in_script(node, "CTL read all").text


def test_json_is_for_scripts_even_after_exec(node: Node) -> None:
    fill(node, "last")
    assert "only partition 0" in at_prompt(node, 'sh -c "exec CTL read last -o json"').text


def test_sudo_changes_nothing(node: Node) -> None:
    if not shutil.which("sudo") or subprocess.call(["sudo", "-n", "true"]) != 0:
        raise Skipped("sudo is missing, or needs a password")
    check_reading(node, "root", "sudo CTL read root > got")


def test_a_command_with_a_session_of_its_own_may_come_from_a_script(node: Node) -> None:
    fill(node, "remote")
    done = in_terminal(["setsid", "--wait", "--ctty", *node.command("read", "remote")])  # ssh -t
    assert "only partition 0" in done.text, done


def test_only_a_typed_command_asks_and_the_question_is_seen(node: Node) -> None:
    fill(node, "asked")
    purge = "CTL stream purge asked --yes asked"
    done = in_script(node, purge)
    assert done.code == 0 and "[y/N]" not in done.text, done
    assert values(node, "asked") and not values(node, "asked", "--partition 0")
    for ending, answer, code in ("2> got", "n\n", 1), ("> got", "y\n", 0):
        done = at_prompt(node, f"{purge} {ending}", answer)
        assert done.code == code and "[y/N]" in done.text, done
    assert not values(node, "asked")


def test_only_a_typed_setting_without_effect_is_refused(node: Node) -> None:
    line = "CTL stream ensure tasks --retention acked --max-age 7d"
    assert at_prompt(node, f"{line} > got").code == 2
    done = in_script(node, line)
    assert done.code == 0 and "warning" in done.text, done


if __name__ == "__main__":
    main(globals())
