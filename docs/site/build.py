"""Builds the manual as a site, in site/. Run it with `make docs`.

The site has the layout of the repository. It holds the pages of docs/README.md and every file that
they lead to, so that it works offline. The Markdown is copied too, for llms.txt.
"""

import html
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SITE = ROOT / "site"
SUMMARY = Path("docs/README.md")
LINK = re.compile(r"(?<=\]\()[^):# ]+(?=[#)])")  # the path of a relative link
DOWNLOADED = (".yaml", ".yml", ".toml", ".sh")  # a browser does not show these, so each gets a page


def read(page: Path) -> str:
    return (ROOT / page).read_text(encoding="utf-8")


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def target(page: Path, link: str) -> Path:
    path = (ROOT / page.parent / link).resolve()
    if not path.exists() or not path.is_relative_to(ROOT):
        sys.exit(f"{page}: broken link to {link}")
    return path.relative_to(ROOT)


def children(path: Path) -> list[Path]:
    """Returns what a page links to, or what a folder holds."""
    if (ROOT / path).is_dir():
        tracked = subprocess.check_output(["git", "ls-files", "-z", path], cwd=ROOT, text=True)
        return [Path(name) for name in tracked.split("\0") if name]
    return [target(path, link) for link in LINK.findall(read(path))] if path.suffix == ".md" else []


def reachable(pages: list[Path]) -> list[Path]:
    found = list(pages)
    for path in found:  # the list grows meanwhile
        found.extend(child for child in dict.fromkeys(children(path)) if child not in found)
    return found


def viewable(link: str) -> str:
    return f"{link}.html" if link.endswith(DOWNLOADED) else link


def site_link(page: Path, link: str) -> str:
    """mdBook turns README.md into index.html, but leaves the links to it as they are."""
    if (ROOT / target(page, link)).is_dir():
        return f"{link}/files.html"
    return re.sub(r"README\.md$", "index.md", viewable(link))


def stage(path: Path, source: Path) -> None:
    """Puts a page, another file or the listing of a folder where mdBook reads it."""
    if path.suffix == ".md":
        write(source / path, LINK.sub(lambda m: site_link(path, m[0]), read(path)))
    elif (ROOT / path).is_dir():
        names = [html.escape(str(child.relative_to(path))) for child in children(path)]
        items = "".join(f'<li><a href="{viewable(name)}">{name}</a>' for name in names)
        write(source / path / "files.html", f"<!doctype html><title>{html.escape(str(path))}</title><ul>{items}</ul>")
    else:
        (source / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, source / path)
        if path.suffix in DOWNLOADED:
            write(source / f"{path}.html", file_page(path))


def file_page(path: Path) -> str:
    name = html.escape(path.name)
    head = f'<!doctype html><meta charset="utf-8"><title>{name}</title>'
    return f'{head}<a href="{name}" download>Download {name}</a><pre>{html.escape(read(path))}</pre>'


def title(page: Path) -> str:
    return read(page).partition("\n")[0].lstrip("# ")


def first_sentence(page: Path) -> str:
    prose = (block for block in read(page).split("\n\n") if re.match(r"[\w`\[]", block))
    text = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", " ".join(next(prose, "").split()))
    return re.split(r"(?<=\.) ", text)[0]


def llms_txt(contents: str) -> str:
    lines = ["# limitd", "", f"> {first_sentence(Path('README.md'))}"]
    for line in contents.splitlines()[1:]:
        if line.startswith("# "):
            lines += ["", f"#{line}", ""]
        lines += [f"{line.strip()}: {first_sentence(Path(link))}" for link in LINK.findall(line)]
    return "\n".join(lines) + "\n"


def main() -> None:
    listed = children(SUMMARY)
    for page in (ROOT / "docs").glob("*.md"):
        if page.relative_to(ROOT) not in [SUMMARY, *listed]:
            sys.exit(f"{SUMMARY} does not list {page.name}")
    paths = reachable(listed)
    pages = [path for path in paths if path.suffix == ".md"]
    contents = LINK.sub(lambda m: str(target(SUMMARY, m[0])), read(SUMMARY)).replace("\n## ", "\n# ")
    unlisted = "".join(f"  - [{title(page)}]({page})\n" for page in pages if page not in listed)

    with tempfile.TemporaryDirectory() as book:
        shutil.copytree(ROOT / "docs/site", book, dirs_exist_ok=True)
        write(Path(book, "src/SUMMARY.md"), contents + unlisted)  # under the last entry
        for path in paths:
            stage(path, Path(book, "src"))
        subprocess.run(["mdbook-mermaid", "install", book], check=True, capture_output=True)
        subprocess.run(["mdbook", "build", book, "--dest-dir", SITE], check=True)
    for page in pages:
        write(SITE / page, read(page))
    write(SITE / "llms.txt", llms_txt(contents))
    write(SITE / "go.mod", "module site\n")  # keeps the copied Go files out of ./...
    sys.exit(subprocess.call(["lychee", "--offline", "--include-fragments", "--no-progress", *SITE.rglob("*.html")]))


if __name__ == "__main__":
    main()
