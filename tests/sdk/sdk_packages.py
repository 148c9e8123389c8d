"""sdk_packages: installs the packages as users do, outside the checkout, and runs their own tests.

Each test gets the folder with the built packages, and an empty one. RAILGUN_SERVER names a node.
"""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Tests have no network. npm finds its packages in the cache that deps.sh has filled.
NPM = {"npm_config_offline": "true", "npm_config_cache": str(ROOT / "build/npm")}
# Loads the package as Jest does, which cannot `require` an ES module. Then with Node's own loader,
# where `require` and `import` must give the same classes if it can.
REQUIRE = """
const option = process.features.require_module ? ["--no-experimental-require-module"] : [];
const use = "require('railgun/browser'); require('railgun').connect().then((client) => client.close())";
child_process.execFileSync(process.execPath, [...option, "-e", use]);
if (option.length) import("railgun").then((it) => assert.equal(it.RailgunError, require("railgun").RailgunError));
"""


def call(folder: Path, *command: object, **variables: str) -> str:
    """Run a command that must succeed, and return its output."""
    environment = {k: v for k, v in os.environ.items() if k not in ("MAKEFLAGS", "BUILD")}
    done = subprocess.run(
        [str(word) for word in command],
        cwd=folder,
        env=environment | variables,
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        timeout=1200,
        check=False,
    )
    first_failure = done.stdout.partition("not ok ")[2][:2000]  # of Node.js, which has no summary
    assert done.returncode == 0, f"{command}:\n{done.stdout[-6000:]}\n{first_failure}"
    return done.stdout


def git_url(folder: Path) -> str:
    """Return the URL of a new repository with the files of the checkout, committed or not."""
    call(folder, "git", "init", "repository")
    git = ["git", "-c", "core.compression=0", f"--git-dir={folder}/repository/.git", f"--work-tree={ROOT}"]
    call(ROOT, *git, "add", "--", ".", ":!tests")
    call(ROOT, *git, "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-m.")
    return f"git+file://{folder}/repository"


def run_example(folder: Path, language: str, program: object, file: str) -> None:
    """Run the first example of a package's README."""
    readme = (ROOT / "sdk" / language / "README.md").read_text()
    (folder / file).write_text(re.findall(rf"```{language}\n(.*?)```", readme, re.S)[0])
    output = call(folder, program, file)
    assert "pear" in output, output


def try_with_pip(folder: Path, source: object) -> None:
    """Install into a new virtual environment, and run the example."""
    call(folder, sys.executable, "-m", "venv", "--without-pip", "venv")
    pip = [sys.executable, "-m", "pip", "--python", "venv/bin/python"]
    call(folder, *pip, "install", "--no-index", "--no-cache-dir", source, CFLAGS="-O0")
    run_example(folder, "python", "venv/bin/python", "first.py")


def try_with_npm(folder: Path, source: object) -> None:
    """Install into a new project, and run the example."""
    (folder / "package.json").write_text("{}")
    call(folder, "npm", "install", "--no-audit", "--no-fund", source, **NPM)
    run_example(folder, "js", "node", "first.mjs")
    call(folder, "node", "-e", REQUIRE)


def pip_installs_the_wheel(packages: Path, folder: Path) -> None:
    try_with_pip(folder, next(packages.glob("wheel/*.whl")))


def pip_installs_from_git(_: Path, folder: Path) -> None:
    try_with_pip(folder, git_url(folder))


def the_root_describes_the_client_under_its_own_name(_: Path, folder: Path) -> None:
    pack = f"import railgun_build; railgun_build.build_sdist({str(folder)!r})"
    call(ROOT, sys.executable, "-Bc", pack, PYTHONPATH="sdk/python/backend")
    call(folder, "tar", "--strip-components=1", "-xf", next(folder.glob("railgun_client-*")))
    assert "\nName: railgun-client\n" in (folder / "PKG-INFO").read_text()
    assert (folder / "sdk/python/backend/railgun_build.py").exists()


def npm_installs_the_tarball(packages: Path, folder: Path) -> None:
    try_with_npm(folder, max(packages.glob("*.tgz"), key=os.path.getmtime))


def npm_pack_builds_what_it_packs(_: Path, folder: Path) -> None:
    built = shutil.ignore_patterns("node_modules", "dist", "generated")
    for part in ("sdk/js", "common/wire", "common/base"):
        shutil.copytree(ROOT / part, folder / "fresh" / part, ignore=built)
    call(folder / "fresh/sdk/js", "npm", "pack", "--pack-destination", folder, **NPM)
    try_with_npm(folder, next(folder.glob("*.tgz")))


def npm_installs_from_git(_: Path, folder: Path) -> None:
    try_with_npm(folder, git_url(folder))


def the_tests_of_the_python_package_pass(packages: Path, folder: Path) -> None:
    pytest = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    print(call(folder, *pytest, ROOT / "sdk/python/tests", PYTHONPATH=f"{packages}/python"))


def the_tests_of_the_javascript_package_pass(_: Path, folder: Path) -> None:
    print(call(folder, "npm", "test", "--prefix", ROOT / "sdk/js", **NPM))


TESTS: dict[tuple[str, str], list[Callable[[Path, Path], None]]] = {
    ("install", "python"): [
        pip_installs_the_wheel,
        pip_installs_from_git,
        the_root_describes_the_client_under_its_own_name,
    ],
    ("install", "js"): [npm_installs_the_tarball, npm_pack_builds_what_it_packs, npm_installs_from_git],
    ("package", "python"): [the_tests_of_the_python_package_pass],
    ("package", "js"): [the_tests_of_the_javascript_package_pass],
}
