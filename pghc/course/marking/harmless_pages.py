"""Makes a submission harmless before nbconvert shows it in Formgrader or in the feedback.

nbconvert's own ``sanitize_html`` is not enough, because nbgrader's templates ignore it for text cells.
"""

import html
import mimetypes
import re
from base64 import b64encode
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import nh3
from jinja2 import ChoiceLoader, DictLoader, pass_context
from mistune import HTMLRenderer
from mistune.plugins import import_plugin
from nbconvert.filters import Highlight2HTML
from nbconvert.filters.markdown_mistune import IPythonRenderer, MarkdownWithMath
from nbconvert.preprocessors import Preprocessor
from nbformat import NotebookNode
from nbformat.v4 import new_markdown_cell
from pygments.token import STANDARD_TYPES  # type: ignore[import-untyped]  # pygments has no types
from traitlets import Bool

from pghc.course.marking.assignments import files_below
from pghc.course.marking.formulas import MATH_ATTRIBUTES, MATH_TAGS, as_mathml

_TAGS = nh3.ALLOWED_TAGS | {"font", "tfoot"}
_NEED_NO_END = {"br", "hr", "img", "li", "td", "th", "tr"}
_ATTRIBUTES = nh3.ALLOWED_ATTRIBUTES | {"*": {"style", "title"}, "details": {"open"}, "font": {"color"}}
#: None of these can load anything, or move an element over the rest of the page.
_STYLES = {
    *("color", "background-color", "font-family", "font-style", "font-weight", "text-decoration"),
    *("border", "border-left", "padding", "padding-left", "min-width", "max-width"),
    *("overflow-wrap", "text-align", "vertical-align", "white-space"),
}
#: Those of highlighted code. With others, a text could imitate Formgrader's controls.
_CLASSES = {*STANDARD_TYPES.values(), "highlight"}
#: nbconvert escapes these, or shows them as images, or passes them through `_from_markdown`.
_SHOWN_TYPES = ("text/plain", "text/markdown", "image/png", "image/jpeg", "image/svg+xml")
_WEB = ("http://", "https://", "mailto:")
#: The sanitizer would leave no trace of it, so it stays text.
_WEB_PICTURE = re.compile(r"""<img\s[^<>]*?(?<=\s)src\s*=\s*["']?https?:""")
#: Without the one for task lists, whose ticks the sanitizer would remove
_PLUGINS = ("strikethrough", "table", "url", "def_list")
#: Formgrader's template prints these values without escaping them
_NAMES = ("student", "first_name", "last_name", "notebook_path")
#: In place of the template that loads MathJax from the web. nbgrader's pages also lack a style for tables
_HEAD = """{% macro mathjax(url="") %}
<style>
.rendered_html table { margin: 0.5em 0; }
.rendered_html :is(th, td) { padding: 0.3em 0.8em; border: 1px solid #ccc; vertical-align: top; }
</style>
<script>
// Formgrader sets up its keys only if MathJax exists, and selects the first mark at MathJax's end
var MathJax = { Hub: { Startup: { signal: { Interest: (listener) => setTimeout(listener, 0, "End") } } } };
</script>
{% endmacro %}"""
_OWN_TEMPLATES = DictLoader({"mathjax.html.j2": _HEAD})


class AsText(Preprocessor):
    """A step of nbconvert's HTML exporter, after which no part of the notebook can run or load anything."""

    enabled = Bool(True)

    def preprocess(self, nb: NotebookNode, resources: dict[str, Any]) -> tuple[NotebookNode, dict[str, Any]]:
        exporter: Any = self.parent
        if _OWN_TEMPLATES not in exporter.environment.loader.loaders:
            exporter.environment.loader = ChoiceLoader([_OWN_TEMPLATES, exporter.environment.loader])
        exporter.register_filter("markdown2html", _from_markdown)
        exporter.register_filter("strip_files_prefix", lambda page: page)  # it would rewrite links after the sanitizer
        python = Highlight2HTML()  # type: ignore[no-untyped-call]  # nbconvert lacks this type
        exporter.register_filter("highlight_code", python)  # in place of the language that the notebook has chosen
        resources.update({name: html.escape(resources[name]) for name in _NAMES if resources.get(name)})
        folder = Path(resources["metadata"]["path"])
        nb.metadata = {}
        nb.cells = [_plain_cell(cell, folder) for cell in nb.cells]
        return nb, resources


def _plain_cell(cell: NotebookNode, folder: Path) -> NotebookNode:
    if cell.cell_type == "raw":
        cell = new_markdown_cell(f"<pre>{html.escape(cell.source)}</pre>", id=cell.get("id", "raw"))
    # Marking has replaced nbgrader's metadata by the teacher's
    cell.metadata = {"nbgrader": cell.metadata.nbgrader} if "nbgrader" in cell.metadata else {}
    for output in cell.get("outputs", []):
        if "data" in output:
            data = {kind: output.data[kind] for kind in _SHOWN_TYPES if kind in output.data}
            if "text/latex" in output.data:
                data.setdefault("text/markdown", output.data["text/latex"])
            if "text/html" in output.data:
                data["text/html"] = _sanitized(output.data["text/html"], {}, folder)
            output.data, output.metadata = {"text/plain": "", **data}, {}
            output.pop("svg_filename", None)
    return cell


@pass_context
def _from_markdown(context: Mapping[str, Any], source: str) -> str:
    markdown = MarkdownWithMath(_ReadableRenderer(source), plugins=map(import_plugin, _PLUGINS))
    attachments = context.get("cell", {}).get("attachments", {})
    return _sanitized(markdown.render(source), attachments, Path(context["resources"]["metadata"]["path"]))


class _ReadableRenderer(IPythonRenderer):
    """Keeps what only looks like HTML, such as ``List<int>`` or ``a<b and b>c``. The sanitizer would remove it."""

    def __init__(self, source: str) -> None:
        super().__init__(escape=False, exclude_anchor_links=True)
        self._tags = _NEED_NO_END | _TAGS.intersection(re.findall(r"</(\w+)>", source))

    def inline_html(self, markup: str) -> str:
        end_of_comments = markup.rfind("-->")

        def kept(found: re.Match[str]) -> str:
            is_comment = found[1] == "!--" and found.start() < end_of_comments
            is_tag = found[1] in self._tags and found[2] and not _WEB_PICTURE.match(markup, found.start())
            return found[0] if is_tag or is_comment else html.escape(found[0])

        return re.sub(r"</?(!--|[\w:-]*)(\s*/?>|\s+open\b|\s+[\w-]+\s*=)?", kept, markup)

    def block_html(self, markup: str) -> str:
        return f"{self.inline_html(markup)}\n"

    def inline_math(self, body: str) -> str:
        return as_mathml(body, "inline") or super().inline_math(body)

    def block_math(self, body: str) -> str:
        return as_mathml(body, "block") or super().block_math(body)

    def latex_environment(self, name: str, body: str) -> str:
        return as_mathml(rf"\begin{{{name}}}{body}\end{{{name}}}", "block") or super().latex_environment(name, body)

    def block_mermaidjs(self, code: str) -> str:
        return self.block_code(code)

    def image(self, text: str, url: str, title: str | None = None) -> str:
        if url.startswith(_WEB):  # loading it would tell its server who reads the page
            return self.link(text or html.escape(url), url)
        # nbconvert would fail for a missing attachment. The page then shows this text
        return HTMLRenderer.image(self, text or "picture", url, title)


def _sanitized(markup: str, attachments: Mapping[str, Mapping[str, str]], folder: Path) -> str:
    return nh3.clean(
        markup,
        tags=_TAGS | MATH_TAGS,
        attributes=_ATTRIBUTES | MATH_ATTRIBUTES,
        allowed_classes={"div": _CLASSES, "span": _CLASSES},
        filter_style_properties=_STYLES,
        url_schemes={"http", "https", "mailto", "data", "attachment"},
        attribute_filter=partial(_attribute_value, attachments, folder),
    )


def _attribute_value(
    attachments: Mapping[str, Mapping[str, str]], folder: Path, _tag: str, name: str, value: str
) -> str | None:
    """Links may lead only to the web, and pictures become part of the page. None removes the attribute."""
    if name == "href":
        return value if value.startswith(_WEB) else None
    if name != "src" or value.startswith("data:image/"):
        return value
    attached = value.removeprefix("attachment:")
    forms = attachments.get(attached) or attachments.get(unquote(attached)) or _file_as_attachment(folder, value)
    return next((f"data:{kind};base64,{text}" for kind, text in forms.items() if kind.startswith("image/")), None)


def _file_as_attachment(folder: Path, address: str) -> dict[str, str]:
    file = files_below(folder).get(unquote(re.split(r"[?#]", address)[0]).removeprefix("./"))
    return {mimetypes.guess_type(file)[0] or "": b64encode(file.read_bytes()).decode()} if file else {}
