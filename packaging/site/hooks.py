"""Gives MkDocs the pages where they lie, the navigation from the README, and the Markdown of GitHub.

MkDocs's own parser reads another dialect: it wants four spaces below an item of a list, for example.
"""

import logging
import posixpath
import re
from html import escape
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pygments
from markdown_it import MarkdownIt
from mkdocs.structure.files import File, InclusionLevel
from mkdocs.structure.toc import get_toc
from pygments.formatters import HtmlFormatter
from pygments.lexers import TextLexer, get_lexer_by_name
from pygments.util import ClassNotFound

ROOT = Path(__file__).resolve().parents[2]
FRONT_PAGE = "README.md"
PROJECT_PAGES = {"CHANGELOG.md": "Changelog", "CONTRIBUTING.md": "Contributing", "SECURITY.md": "Security"}
# A cell with more characters gets a column that is wide enough for sentences.
SHORT_CELL = 40

# A warning fails the build.
log = logging.getLogger("mkdocs.hooks")
parser = MarkdownIt("commonmark").enable(["table", "strikethrough"])


def read(name):
    return (ROOT / name).read_text(encoding="utf-8")


def pages():
    return [FRONT_PAGE, *PROJECT_PAGES, *(f"docs/{page.name}" for page in sorted(ROOT.glob("docs/*.md")))]


def navigation():
    """The headings and the tables of the README's section "Manual"."""
    manual = re.search(r"^## Manual\n(.*?)(?=^## |\Z)", read(FRONT_PAGE), re.M | re.S)
    if not manual:
        log.warning(f"{FRONT_PAGE} has no section '## Manual', from which the navigation is made")
        return []
    sections = section = group = []
    for line in manual[1].replace("`", "").splitlines():
        if line.startswith("### "):
            section = group = []
            sections.append({line[4:]: section})
        elif line.startswith("#### "):
            group = []
            section.append({line[5:]: group})
        elif row := re.match(r"\|[^|\[]*\[([^]]+)\]\((docs/[^)#]+\.md)\)", line):
            group.append({row[1]: row[2]})
    return sections


def on_config(config):
    project = [{title: name} for name, title in PROJECT_PAGES.items()]
    config.nav = [{"Overview": FRONT_PAGE}, *navigation(), {"Project": project}]
    # Both need the site's address.
    config.theme.static_templates -= {"404.html", "sitemap.xml"}


def on_files(files, config):
    for name in pages() + [f"docs/{picture.name}" for picture in ROOT.glob("docs/*.svg")]:
        files.append(File(name, str(ROOT), config.site_dir, config.use_directory_urls))


def on_page_markdown(markdown, **_):
    """Leaves MkDocs's parser nothing to do."""
    return ""


def on_page_content(html, page, config, files):
    tokens = parser.parse(read(page.file.src_uri))
    page.toc = get_toc(add_anchors(tokens))
    for before, token in zip(tokens, tokens[1:]):
        if token.type == "inline":
            rewrite_links(token.children, page.file, config, files)
            if before.type == "td_open" and len(text_of(token)) > SHORT_CELL:
                before.attrSet("class", "sentences")
    return parser.renderer.render(tokens, parser.options, {})


def text_of(inline):
    return "".join(child.content for child in inline.children if child.type in ("text", "code_inline"))


def add_anchors(tokens):
    """Gives each heading the anchor that it has on GitHub, and returns the table of contents."""
    taken = set()
    parents = [{"level": 0, "children": []}]
    for opening, inline, closing in zip(tokens, tokens[1:], tokens[2:]):
        if opening.type != "heading_open":
            continue
        title = text_of(inline)
        anchor = words = re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
        repetition = 0
        while anchor in taken:
            repetition += 1
            anchor = f"{words}-{repetition}"
        taken.add(anchor)
        opening.attrSet("id", anchor)
        closing.meta["anchor"] = anchor
        entry = {"level": int(opening.tag[1]), "id": anchor, "name": escape(title), "children": []}
        while parents[-1]["level"] >= entry["level"]:
            parents.pop()
        parents[-1]["children"].append(entry)
        parents.append(entry)
    return parents[0]["children"]


def rewrite_links(tokens, source, config, files):
    """A link leads to a page, or to a copy of a file such as an example. Any other becomes text with the path."""
    for at, token in enumerate(tokens):
        if token.type != "link_open":
            continue
        link = urlsplit(token.attrs["href"])
        if link.scheme or link.netloc or not link.path:
            continue
        name = posixpath.normpath(posixpath.join(posixpath.dirname(source.src_uri), unquote(link.path)))
        path = ROOT / name
        if name.startswith(("/", "../")) or not path.exists():
            log.warning(f"{source.src_uri} links to {name}, which is not among the sources")
            continue
        target = files.get_file_from_path(name)
        if not target and path.is_file() and path.suffix != ".md":
            # Under its own name, a browser would download the file instead of showing it.
            target = File(name, str(ROOT), config.site_dir, False, dest_uri=f"{name}.txt")
            target.inclusion = InclusionLevel.INCLUDED
            files.append(target)
        if target:
            token.attrSet("href", target.url_relative_to(source) + (f"#{link.fragment}" if link.fragment else ""))
            continue
        end = next(end for end in range(at, len(tokens)) if tokens[end].type == "link_close")
        names_itself = "".join(word.content for word in tokens[at:end]) == name
        token.type = tokens[end].type = "html_inline"
        tokens[end].content = "" if names_itself else f" (<code>{escape(name)}</code> in the sources)"


def heading_close(renderer, tokens, at, options, env):
    anchor = tokens[at].meta["anchor"]
    return f'<a class="headerlink" href="#{anchor}" title="Link to this section">#</a></{tokens[at].tag}>\n'


def fence(renderer, tokens, at, options, env):
    try:
        lexer = get_lexer_by_name(tokens[at].info.strip())
    except ClassNotFound:
        lexer = TextLexer()
    return pygments.highlight(tokens[at].content, lexer, HtmlFormatter(wrapcode=True))


parser.add_render_rule("heading_close", heading_close)
parser.add_render_rule("fence", fence)
