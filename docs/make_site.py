"""make_site: builds the manual as a website with search, using MkDocs.

Usage: make_site.py TARGET FILE...

The files are the pages, and all that they link to. The menu follows the index, docs/README.md.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

INDEX = Path("docs/README.md")


def menu() -> list[object]:
    """Return MkDocs's `nav`. A page is in the first section of the index that links to it."""
    listed = {"README.md", str(INDEX)}
    sections: list[object] = [{"Railgun": "README.md"}, {"Contents": str(INDEX)}]
    for section in INDEX.read_text().split("\n## ")[1:]:
        links = re.findall(r"\]\(([^)#:]+\.md)", section)
        pages = dict.fromkeys(os.path.normpath(INDEX.parent / link) for link in links)
        if new := [page for page in pages if page not in listed]:
            sections.append({section.partition("\n")[0]: new})
            listed.update(new)
    return sections


def main(target: str, *files: str) -> int:
    with tempfile.TemporaryDirectory() as scratch:
        sources, config = Path(scratch, "sources"), Path(scratch, "mkdocs.yml")
        for file in files:
            (sources / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, sources / file)
        settings = {
            "site_name": "Railgun",
            "docs_dir": str(sources),
            "site_dir": str(Path(target).resolve()),
            "use_directory_urls": False,
            "theme": {"name": "material", "font": False},  # fonts would come from another site
            "markdown_extensions": [{"toc": {"permalink": True}}, "pymdownx.superfences"],
            "nav": menu(),
        }
        config.write_text(json.dumps(settings))
        built = subprocess.run(["mkdocs", "build", "--strict", "-f", config], check=False)
    if built.returncode == 0:
        print(f"To read it: python3 -m http.server --bind 127.0.0.1 --directory {target}")
    return built.returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
