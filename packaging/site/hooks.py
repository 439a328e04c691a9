"""MkDocs hooks that adapt the manual, which is written for GitHub, to the site."""

import posixpath
import re
import string
from pathlib import Path

from markdown import Extension, Markdown
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.pages import Page
from mkdocs.utils import get_relative_url

type Navigation = list[str | dict[str, str | Navigation]]

INDEX = "docs/README.md"
FILE_LINK = re.compile(r"\[([^]\n]+)\]\(([\w./-]+)\)")
PAGE_LINK = re.compile(r"\[([^]]+)\]\(([^):#]+\.md)(#[^)]*)?\)")


class Escapes(Extension):
    """Lets a backslash escape any punctuation, as on GitHub."""

    def extendMarkdown(self, md: Markdown) -> None:
        md.ESCAPED_CHARS = [c for c in string.punctuation if c not in "<&"]  # those two would become HTML


def on_config(config: MkDocsConfig) -> None:
    config.markdown_extensions.append(Escapes())
    config.nav = navigation(Path(config.docs_dir, INDEX).read_text(encoding="utf-8"))


def navigation(index: str) -> Navigation:
    """Takes the navigation from the index. Headings become sections, and table rows become groups."""
    nav: Navigation = [{"Overview": "README.md"}, {"Contents": INDEX}]
    listed = {"README.md", INDEX}
    section = nav
    for line in index.splitlines():
        if line.startswith("## "):
            section = []
            nav.append({line.removeprefix("## "): section})
        pages: Navigation = []
        for title, target, anchor in PAGE_LINK.findall(line):
            path = posixpath.normpath("docs/" + target)
            if path not in listed:
                listed.add(path)
                # MkDocs uses the page's heading if the link is in the introduction or names only a part of the page.
                pages.append(path if section is nav or anchor else {title: path})
        if pages and line.startswith("|"):
            pages = [{line.split("|")[1].strip(): pages}]
        section.extend(pages)
    return nav


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Adapts the links to directories and source code, which the site lacks, and removes the directives for tests."""

    def adapt(link: re.Match[str]) -> str:
        text, target = link.groups()
        path = Path(page.file.abs_src_path).parent / target
        if (path / "README.md").exists():
            return f"[{text}]({posixpath.join(target, 'README.md')})"
        if path.is_file() or path.suffix == ".md":
            return link[0]
        return text

    markdown = FILE_LINK.sub(adapt, markdown)
    return re.sub(r"(?ms)^ *<!--.*?-->$", "", markdown)


def on_page_content(html: str, page: Page, **_: object) -> str:
    """Unescapes the pipes in tables, and loads the site's copy of Mermaid so that the theme does not use a CDN."""
    html = re.sub(r"<td.*</td>", lambda cell: cell[0].replace(r"\|", "|"), html)
    if 'class="mermaid"' in html:
        html += f'<script src="{get_relative_url("assets/mermaid/mermaid.min.js", page.url)}"></script>'
    return html
