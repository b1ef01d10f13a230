"""A MkDocs hook that parses pages as GitHub does, with the same anchors.

MkDocs's parser, Python-Markdown, has other rules for lists and for the blocks inside them. Only the parser is replaced:
MkDocs still checks the links and builds the tables of contents from the resulting tree.
"""

# The lints' environment does not have the site's tools.
# mypy: disable-error-code="import-not-found, import-untyped, misc"

import re
from typing import Any
from xml.etree import ElementTree

import pygments
import tinyhtml5
from markdown import Extension
from markdown_it import MarkdownIt
from mdit_py_plugins.anchors import anchors_plugin
from pygments.formatters import HtmlFormatter
from pygments.lexers import find_lexer_class_by_name


def highlight(code: str, language: str, _attributes: str) -> str:
    lexer = find_lexer_class_by_name(language or "text")(stripnl=False)
    return f'<pre class="highlight"><code>{pygments.highlight(code, lexer, HtmlFormatter(nowrap=True))}</code></pre>'


PARSER: Any = MarkdownIt("gfm-like", {"highlight": highlight}).use(anchors_plugin, max_level=6)
# Otherwise `run.py` is taken for a host's name.
PARSER.linkify.set({"fuzzy_link": False})


def parse(lines: list[str]) -> Any:
    html = re.sub(r"<!--.*?-->", "", PARSER.render("\n".join(lines)), flags=re.DOTALL)
    return ElementTree.ElementTree(
        tinyhtml5.parse(f"<div>{html}</div>", namespace_html_elements=False).find("body/div")
    )


class GitHubMarkdown(Extension):
    def extendMarkdown(self, md: Any) -> None:
        for name in ("normalize_whitespace", "fenced_code_block", "html_block"):
            md.preprocessors.deregister(name)
        for name in ("inline", "prettify"):
            md.treeprocessors.deregister(name)
        md.parser.parseDocument = parse
        # The default serializer would turn the text `&lt;` in a code block into `<`.
        md.output_formats = {"xhtml": lambda element: ElementTree.tostring(element, encoding="unicode", method="html")}


def on_config(config: Any) -> None:
    config.markdown_extensions.append(GitHubMarkdown())
