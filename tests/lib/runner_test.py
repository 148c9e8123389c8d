"""Tests of the runner, and of the choice of tests. Usage: runner_test.py BUILD_DIR"""

import io
import os
import subprocess
import sys
import tempfile
from contextlib import redirect_stdout
from pathlib import Path
from unittest.mock import patch

import choose
import ci
import crashes
import runner
import suites
from job import Job


def run(*jobs: Job, **variables: str) -> tuple[int, list[str], str]:
    """Let the runner run jobs. Return its exit code, the seed of each attempt, and its output."""
    with tempfile.TemporaryDirectory() as folder:
        attempts = Path(folder, "attempts")
        usual = {"ATTEMPTS": str(attempts), "SEED": "", "QUICK": "", "TEST_JOBS": "3"}
        with (
            patch.dict(os.environ, usual | variables),
            patch("runner.jobs_of", return_value=jobs),
            redirect_stdout(io.StringIO()) as output,
        ):
            code = runner.main(Path(folder), ["samples"])
        return code, attempts.read_text().split() if attempts.exists() else [], output.getvalue()


def in_c(*tests: str) -> Job:
    """Return a job with tests of samples/samples.c."""
    return Job("unit/samples", [f"{sys.argv[1]}/tests/lib/samples/samples"], 1, list(tests))


def in_python(first_attempt: str) -> Job:
    """Return a script that runs a line of Python at its first attempt."""
    lines = [
        "import os, subprocess, sys",
        "is_first = not os.path.exists(os.environ['ATTEMPTS'])",
        "print(os.environ['SEED'], file=open(os.environ['ATTEMPTS'], 'a'), flush=True)",
        f"if is_first: {first_attempt}",
    ]
    return Job("gateways/sample", [sys.executable, "-c", "\n".join(lines)], 1)


def test_a_good_test_runs_once_with_seed_1() -> None:
    assert run(in_c("has_a_killed_daemon"))[:2] == (0, ["1"])


def test_a_timeout_is_repeated_with_the_printed_seed() -> None:
    for job in (
        in_c("waits_in_vain"),
        in_c("hangs"),
        in_python("raise TimeoutError"),
        in_python("subprocess.run(['sleep', '100'], timeout=0)"),
        in_python("sys.exit('FAILED README.md:3: did not end (timeout)')"),
    ):
        code, (first, second), output = run(job, SEED="new")
        assert code == 0 and first == second != "1", output
        assert output.endswith(f"1 late, SEED={first}\n1 passed, 0 failed\n"), output


def test_a_second_timeout_fails() -> None:
    assert run(in_c("always_waits_in_vain"), SEED="7")[:2] == (1, ["7", "7"])


def test_any_other_failure_is_final() -> None:
    report = "os.environ['ASAN_OPTIONS'].split(chr(39))[-2] + '.7'"
    for job in (
        in_c("asserts"),
        in_c("asserts_after_an_expected_silence"),
        in_c("dies"),
        in_c("has_a_report_in_a_log"),
        in_c("waits_for_a_crashed_daemon"),
        in_python("assert False, 'TimeoutError'"),
        in_python("sys.exit(1)"),
        in_python("print('FAILED one 0.1 s'); raise TimeoutError"),
        in_python("print('FAILED one 0.1 s (timeout)', flush=True); os.kill(os.getpid(), 9)"),
        in_python("print('level=fatal event=crashed'); raise TimeoutError"),
        in_python("print('a.c:1:2: runtime error: signed integer overflow')"),
        in_python(f"print('==7==ERROR: LeakSanitizer: leaks', file=open({report}, 'w'))"),
    ):
        code, seeds, output = run(job)
        assert (code, seeds) == (1, ["1"]) and output.endswith("\n0 passed, 1 failed\n"), job


def test_a_timeout_does_not_excuse_its_neighbour() -> None:
    job = in_c("slow", "wrong", "lost")
    job.status, job.output = 1, "FAILED slow 1.0 s (timeout)\nFAILED wrong 0.1 s\n"
    assert [name for name in job.failures() if job.again(name)] == ["slow"]


def test_a_crash_is_found_in_the_logs_of_nodes() -> None:
    with tempfile.TemporaryDirectory() as folder:
        log = Path(folder, "node2/log/up.log")
        log.parent.mkdir(parents=True)
        for number in 6, 9, 11, 15:
            log.write_text(f'event="daemon ended" daemon=logd signal={number} ran_ms=5\n')
            assert bool(crashes.reports_in(Path(folder))) == (number in (6, 11))


def test_without_namespaces_only_jobs_with_fixed_ports_take_turns() -> None:
    def shell(name: str, line: str) -> Job:
        return Job(name, ["timeout", "60", "sh", "-c", line], 1)

    first = shell("README.md", "until [ -s $ATTEMPTS ]; do sleep 0.1; done; echo a >> $ATTEMPTS")
    others = [shell(name, f"echo {name} >> $ATTEMPTS") for name in ("sdk/b", "system/c")]
    with patch("runner.own_network", return_value=[]):
        assert run(first, *others)[:2] == (0, ["system/c", "a", "sdk/b"])


def test_no_test_runs_twice() -> None:
    taken: set[str] = set()
    assert run(*suites.without_repeats([in_c("asserts")], taken))[:2] == (1, ["1"])
    both = in_c("asserts", "has_a_killed_daemon")
    assert run(*suites.without_repeats([both], taken))[:2] == (0, ["1"])


def test_two_words_can_choose_tests_of_one_file() -> None:
    assert run(in_c("asserts"), in_c("has_a_killed_daemon"))[1] == ["1", "1"]


def test_a_warning_fails_a_build_in_ci() -> None:
    with tempfile.TemporaryDirectory() as folder, redirect_stdout(io.StringIO()):
        for code, passes in ("int a;", True), ("static int a;", False), ("int", False):
            job = ci.shell("build", f"cd {folder} && echo '{code}' > a.c && gcc -Wall -c a.c")
            assert ci.build(runner.Queue(Path(folder)), [job]) == passes, job.output


def test_the_build_names_each_library_that_is_too_old() -> None:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "curl").mkdir()
        Path(folder, "curl/curlver.h").write_text("#define LIBCURL_VERSION_NUM 0x075100")
        Path(folder, "xxhash.h").write_text("#define XXH_VERSION_NUMBER 703")
        code, said = subprocess.getstatusoutput(f"sh mk/libraries.sh gcc -I{folder}")
    assert code == 1 and said.count("too old") == 2, said
    assert "libcurl 7.87 or later" in said and "libxxhash 0.8 or later" in said, said


def test_a_room_has_the_tests_that_lie_in_other_folders() -> None:
    found = {file.name for file in choose.choose("logd/stream")}
    assert {"table_test.c", "retention_test.c", "trim_test.c", "append_test.c"} <= found
    for file in choose.sources():
        rooms = choose.rooms_of(file)
        assert all(room.is_dir() for room in rooms), f"{file} names an unknown room"
        assert rooms or not file.is_relative_to("tests/unit/logd"), f"{file} needs @rooms"


def test_check_has_each_subject_and_names_only_tests_that_exist() -> None:
    lines = choose.check_lines()
    subjects = {file.parent for word in lines for file in choose.files_of(word)}
    assert subjects == {file.parent for file in choose.sources()}
    for line, words in lines.items():
        for word in words:
            text = Path(f"tests/{Path(line).parent}_test.py").read_text()
            assert any(word in each for each in text.splitlines() if "def test_" in each), word


def test_the_costly_tests_exist_and_only_they_are_left_out() -> None:
    jobs = suites.gateway_jobs(Path()) + suites.library_jobs(Path())
    for line in set(choose.costly()) - {job.name for job in jobs}:
        (file,) = Path("tests").glob(f"{Path(line).parent}_test.*")
        assert Path(line).name in file.read_text(), line
    with patch("choose.costly", return_value=["a", "b/slow"]):
        cheap, costly = suites.split_costly([Job(name, [name], 1) for name in "abc"])
    assert [job.command for job in cheap] == [["b", "-slow"], ["c"]]
    assert [job.command for job in costly] == [["a"], ["b", "slow"]]


if __name__ == "__main__":
    tests = [test for name, test in globals().items() if name.startswith("test_")]
    for test in tests:
        test()
    print(f"{len(tests)} passed, 0 failed")
