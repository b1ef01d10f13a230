"""A MkDocs hook that selects the site's files: the manual, every file that it links to, and the API references.

Each file keeps its path in the repository, so relative links need no change.
"""

# The lints' environment does not have the site's tools.
# mypy: disable-error-code="import-not-found, import-untyped, misc"

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, InclusionLevel
from pygments.lexers import find_lexer_class_for_filename

ROOT = Path(__file__).parents[2]
INDEX = "docs/README.md"
API = {"Python": "target/api/python", "Node.js": "target/api/node", "C and C++": "target/api/c"}
#: Browsers display these files, and some of them are meant for download.
COPIED = (".md", ".json", ".png", ".svg")


def glob(pattern: str) -> list[str]:
    return sorted(str(path.relative_to(ROOT)) for path in ROOT.glob(pattern) if path.is_file())


def links(page: str, text: str) -> list[str]:
    """Returns the existing targets of relative links. MkDocs reports the missing ones."""
    paths = (posixpath.normpath(f"{Path(page).parent}/{link}") for link in re.findall(r"\]\(([^)#\s]+)", text))
    return [path for path in paths if (ROOT / path).exists()]


def on_config(config: Any) -> None:
    """Makes a section of each heading and each named table row of the index. A page goes where it is first linked."""
    _, *parts = re.split(r"^(?:##|\|) ([A-Z][^[|\n]*)(?:$| \|)", (ROOT / INDEX).read_text("utf-8"), flags=re.MULTILINE)
    config.nav = [{"Overview": "README.md"}, {"Contents": INDEX}]
    placed = {"README.md", INDEX}
    for title, text in zip(parts[::2], parts[1::2], strict=True):
        if pages := [page for page in dict.fromkeys(links(INDEX, text)) if page not in placed]:
            config.nav.append({title: pages})
            placed.update(pages)
    config.nav.append({"Internals": glob("docs/internals/*.md")})
    config.nav.append({"API references": [{name: f"{path}/index.html"} for name, path in API.items()]})


class SourcePage(File):
    """Shows a source file or a directory. The project has no repository URL to link to."""

    def is_documentation_page(self) -> bool:
        return True


def source_page(path: str, config: Any) -> Any:
    source = ROOT / path
    if source.is_dir():
        entries = sorted(each.name for each in source.iterdir() if each.name != "__pycache__")
        body = "\n".join(f"- [`{name}`]({source.name}/{name})" for name in entries)
    else:
        lexer = find_lexer_class_for_filename(source.name)
        body = f"~~~~~~{lexer.aliases[0] if lexer else ''}\n{source.read_text('utf-8').rstrip()}\n~~~~~~"
    content = f"---\nsearch: {{exclude: true}}\n---\n# `{path}`\n\n{body}"
    file = SourcePage.generated(config, path, content=content, inclusion=InclusionLevel.NOT_IN_NAV)
    file.dest_uri = f"{path}.html"
    return file


def on_files(files: Any, config: Any) -> None:
    manual = glob("docs/**/*.md")
    pending = [*manual]
    while pending:
        path = pending.pop()
        if path in files.src_uris:
            continue
        if path.endswith(COPIED):
            inclusion = InclusionLevel.INCLUDED if path in manual else InclusionLevel.NOT_IN_NAV
            file = File(path, ROOT, config.site_dir, config.use_directory_urls, inclusion=inclusion)
        else:
            file = source_page(path, config)
        files.append(file)
        if file.is_documentation_page():
            pending += links(path, file.content_string)
    for path in glob("target/api/**/*"):
        files.append(File(path, ROOT, config.site_dir, False, dest_uri=path.removeprefix("target/")))


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Links the index to the API references. On GitHub, those links would be broken."""
    if page.file.src_uri == INDEX:
        for path in API.values():
            markdown = markdown.replace(f"`{path}`", f"[`{path}`](../{path}/index.html)")
    return markdown
