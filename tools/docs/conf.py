"""Sphinx settings for `make site`, which builds the manual as a static site.

The pages are plain GitHub Markdown, so the navigation is derived from the lists in docs/README.md. The source
directory is the repository, because the manual links to the README, examples and developer notes.
"""

import re
from pathlib import Path
from typing import Any

project = html_title = "Simian Army"
extensions = ["myst_parser"]
root_doc = "docs/README"
include_patterns = ["*.md", "**/*.md"]
_LINKED_FOLDERS = [f"simian_army/{name}" for name in ("manual", "monkeys", "scheduler", "safety", "config")]
exclude_patterns = [".*", "build", "dist", *_LINKED_FOLDERS]
myst_heading_anchors = 4
html_theme = "furo"
html_show_copyright = False


def setup(app: Any) -> None:
    """Register the hooks."""
    app.connect("source-read", _add_navigation)
    app.connect("build-finished", _write_start_page)


def _add_navigation(_app: Any, name: str, source: list[str]) -> None:
    """Add a sidebar section for each section of the index, and keep pages outside the manual out of the sidebar."""
    if name == root_doc:
        for section in source[0].split("\n## ")[1:]:
            pages = re.findall(r"^- \[.*?\]\((.*?)\.md\)", section, re.MULTILINE)
            lines = ["", "```{toctree}", ":hidden:", f":caption: {section.splitlines()[0]}", *pages, "```", ""]
            source[0] += "\n".join(lines)
    elif not name.startswith("docs/"):
        source[0] = f"---\norphan: true\n---\n{source[0]}"


def _write_start_page(app: Any, error: Exception | None) -> None:
    if error is None:
        Path(app.outdir, "index.html").write_text(f'<meta http-equiv="refresh" content="0; url={root_doc}.html">\n')
