"""Builds the manual's site in target/manual, and checks its links and its table of contents. run.sh starts it.

The site has the repository's layout, so a relative link means the same in both. Its pages are those of
docs/SUMMARY.md, where an entry for a folder stands for all pages in it. Other files are copied if a page links to them.
Links to other hosts are not checked.
"""

import html
import os
import re
import shutil
import subprocess
import sys
import tempfile
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
SITE = REPOSITORY / "target/manual"
SUMMARY = Path("docs/SUMMARY.md")
# The state of an unfinished issue, which is no part of the manual.
STATUS = Path("docs/STATUS.md")
ENTRY = re.compile(r"(?P<bullet> *- |)\[(?P<title>.+)\]\((?P<link>.+)\)")


def resolve(page: Path, link: str) -> Path:
    """The target of a link. Both paths are relative to the root, of the repository or the site."""
    return Path(os.path.normpath(page.parent / unquote(link))) if link else page


def read(page: Path) -> str:
    return (REPOSITORY / page).read_text(encoding="utf-8")


def title_of(page: Path) -> str:
    return read(page).partition("\n")[0].removeprefix("# ")


def pages_below(folder: Path) -> list[Path]:
    return sorted(path.relative_to(REPOSITORY) for path in (REPOSITORY / folder).rglob("*.md"))


class Book:
    """mdBook's input: the table of contents, and the text of each page."""

    def __init__(self) -> None:
        self.contents: list[str] = []
        self.pages: dict[Path, str] = {}
        self.problems: list[str] = []

        for line in read(SUMMARY).splitlines():
            if entry := ENTRY.fullmatch(line):
                self.add_entry(entry["bullet"], entry["title"], resolve(SUMMARY, entry["link"]))
            else:
                self.contents.append(line)

        # The sidebar is the site's table of contents, but pages also link to the file.
        self.add_page("\n---\n", title_of(SUMMARY), SUMMARY, read(SUMMARY))

        for page in pages_below(SUMMARY.parent):
            if page not in self.pages and page != STATUS:
                self.problems.append(f"{page} is not in {SUMMARY}")

    def add_entry(self, bullet: str, title: str, path: Path) -> None:
        if (REPOSITORY / path).is_dir():
            self.add_folder(bullet, title, path)
        elif (REPOSITORY / path).is_file():
            self.add_page(bullet, title, path, read(path))
        else:
            self.problems.append(f"{SUMMARY} lists {path}, which does not exist")

    def add_page(self, bullet: str, title: str, page: Path, text: str) -> None:
        self.contents.append(f"{bullet}[{title}]({page})")
        self.pages[page] = text

    def add_folder(self, bullet: str, title: str, folder: Path) -> None:
        pages = pages_below(folder)
        readme = folder / "README.md"
        if readme in pages:
            pages.remove(readme)
            self.add_page(bullet, title, readme, read(readme))
        else:
            items = "".join(f"- [{title_of(page)}]({page.relative_to(folder)})\n" for page in pages)
            self.add_page(bullet, title, folder / "index.md", f"# {title}\n\n{items}")

        for page in pages:
            self.add_page(f"  {bullet}", title_of(page), page, read(page))

    def render(self, stage: Path) -> None:
        for name in ["book.toml", "book.css"]:
            shutil.copy(HERE / name, stage)
        for page, text in self.pages.items():
            write(stage / "src" / page, text)
        write(stage / "src/SUMMARY.md", "\n".join(self.contents))

        command = ["mdbook", "build", str(stage), "--dest-dir", str(SITE)]
        result = subprocess.run(command, env=os.environ | {"MDBOOK_LOG": "warn"}, stderr=subprocess.PIPE, text=True)
        if result.returncode != 0:
            sys.exit(result.stderr)

        # A warning usually means that text such as <name> was taken for a tag, and is invisible.
        self.problems.extend(result.stderr.splitlines())


class RenderedPage(HTMLParser):
    """The links and anchors of a page's own text, without those of the theme."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.links: set[str] = set()
        self.anchors: set[str] = set()

        text = (SITE / path).read_text(encoding="utf-8")
        self.feed(text[text.index("<main>") : text.rindex("</main>")])

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name in ("href", "src"):
                self.links.add(value)
            elif value and name == "id":
                self.anchors.add(value)


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def publish(path: Path) -> None:
    """Copies a file of the repository into the site. A folder gets an index: its README, or a list of its files."""
    source = REPOSITORY / path
    target = SITE / path
    if source.is_file():
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, target)
    elif (target / "README.html").exists():
        shutil.copyfile(target / "README.html", target / "index.html")
    elif not (target / "index.html").exists():
        names = sorted(child.name for child in source.iterdir())
        for name in names:
            publish(path / name)

        title = html.escape(str(path))
        items = "".join(f'<li><a href="{quote(name)}">{html.escape(name)}</a></li>' for name in names)
        write(target / "index.html", f"<!doctype html><title>{title}</title><h1>{title}</h1><ul>{items}</ul>")


def follow(page: Path, link: str, rendered: dict[Path, RenderedPage]) -> str | None:
    """Publishes the target of a link, or returns why the link is broken."""
    url = urlsplit(link)
    if url.scheme or url.netloc:
        return None

    target = resolve(page, url.path)
    if target.is_absolute() or ".." in target.parts:
        return "leaves the repository"

    if target in rendered:
        if url.fragment and unquote(url.fragment) not in rendered[target].anchors:
            return "names no heading of that page"
        return None

    if (REPOSITORY / target).exists():
        publish(target)
        return None

    if (REPOSITORY / target).with_suffix(".md").exists():
        return f"leads to a page that is not in {SUMMARY}"
    return "leads to no file"


def main() -> None:
    book = Book()
    with tempfile.TemporaryDirectory() as stage:
        book.render(Path(stage))

    paths = [page.with_suffix(".html") for page in book.pages]
    rendered = {path: RenderedPage(path) for path in paths}
    for path, page in rendered.items():
        for link in sorted(page.links):
            if reason := follow(path, link, rendered):
                book.problems.append(f"{path.with_suffix('.md')}: {link.replace('.html', '.md')} {reason}")

    if book.problems:
        sys.exit("\n".join(book.problems))
    print(f"{len(rendered)} pages without a broken link: {SITE / 'index.html'}")


if __name__ == "__main__":
    main()
