"""The site's configuration renders a small manual as GitHub does, and refuses a broken one."""

import os
import re
import shutil
import subprocess
import sys

import pytest
from servers import ROOT

MANUAL = {
    "README.md": "# Home",
    "docs/README.md": "# Index\n[Home](../README.md)\n## Guides\n[Guide](guide.md)",
    "docs/guide.md": "# Guide",
    "docs/internals/raft.md": "# Raft",
    **{f"target/api/{language}/index.html": "" for language in ("python", "node", "c")},
}
GUIDE = """\
# Guide
## A `b`, c & d
## Twice
## Twice
[First](#a-b-c--d), [second](#twice-1), and run.py:
- outer
  - inner
1. step
   <!-- test: skip a reason -->
   ```text
   &lt;
   ```

   | head |
   |---|
   | `a\\|b` |
"""


def build(root, pages):
    shutil.copytree(ROOT / "docs/site", root / "docs/site")
    shutil.copy(ROOT / "mkdocs.yml", root)
    for name, text in (MANUAL | pages).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    environment = os.environ | {"PYTHONPATH": str(ROOT / "target/api-tools/python")}
    command = [sys.executable, "-m", "mkdocs", "build"]
    return subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True)


def test_anchors_and_nested_blocks_are_githubs(tmp_path):
    result = build(tmp_path, {"docs/guide.md": GUIDE})
    assert result.returncode == 0, result.stderr
    html = (tmp_path / "target/site/docs/guide.html").read_text().replace("\n", "")
    assert "and run.py:</p><ul><li>outer<ul><li>inner</li></ul></li></ul>" in html
    assert re.search(r"<li><p>step</p>\s*<pre.*&amp;lt;.*</pre><table>.*<code>a\|b</code>.*</table></li></ol>", html)
    assert "a reason" not in html + (tmp_path / "target/site/search/search_index.json").read_text()


@pytest.mark.parametrize(
    ("page", "text", "named"),
    [
        ("docs/guide.md", "[link](gone.md)", "gone.md"),
        ("docs/guide.md", "[link](../gone/)", "../gone/"),
        ("docs/guide.md", "[link](../README.md#gone)", "#gone"),
        ("README.md", "[link](gone.rs)", "gone.rs"),
        ("docs/unlisted.md", "# Unlisted", "docs/unlisted.md"),
    ],
)
def test_a_broken_link_or_an_unlisted_page_fails_the_build(tmp_path, page, text, named):
    result = build(tmp_path, {page: text})
    assert result.returncode != 0
    assert named in result.stderr
    assert "1 warnings in strict mode" in result.stdout
