"""Sphinx builds the pages that scripts/website/pages.py has gathered. It runs no notebook and fetches nothing."""

import sys
from pathlib import Path

from docutils import nodes
from sphinx.addnodes import pending_xref
from sphinx.application import Sphinx

sys.path.insert(0, str(Path(__file__).parents[1] / "scripts/website"))
from glossary import first_mentions

project = "PGHC"
html_title = "PGHC"
html_favicon = "_static/icon.svg"
extensions = ["myst_nb", "sphinx.ext.autodoc"]
nitpicky = True  # a broken link is a warning, and warnings are errors

default_role = "py:obj"  # a docstring's `Name` links to that entry of the reference, which must exist
nitpick_ignore = [("py:obj", "pghc.core")]  # a package has no entry
autodoc_default_options = {"special-members": "__getitem__"}
autodoc_member_order = "bysource"
autodoc_typehints = "none"
autodoc_preserve_defaults = True
autodoc_mock_imports = ["cloudpickle", "ipywidgets", "matplotlib", "networkx"]  # the extra `lab`
toc_object_entries_show_parents = "hide"

nb_execution_mode = "off"
nb_ipywidgets_js: dict[str, dict[str, str]] = {}  # would be loaded from another host
nb_number_source_lines = False
nb_merge_streams = True
myst_heading_anchors = 3
myst_enable_extensions = ["attrs_block", "colon_fence"]
suppress_warnings = ["mystnb.mime_priority", "misc.highlighting_failure"]  # cells may hold shell commands

html_theme = "furo"
html_static_path = ["_static"]
html_css_files = ["site.css"]
html_search_scorer = str(Path(__file__).parent / "_static/scorer.js")
html_show_sphinx = True
html_show_copyright = False
html_copy_source = False
html_show_sourcelink = False

#: Pages on which the first mention of a term links to the glossary.
LINKED = ("notebooks/",)
NOT_IN = (nodes.reference, nodes.title, nodes.literal, nodes.literal_block, pending_xref, nodes.strong, nodes.emphasis)


def link_terms(app: Sphinx, page: nodes.document) -> None:
    """Link the first mention of each term to the glossary."""
    name = app.env.docname
    if not name.startswith(LINKED) or name == "notebooks/glossary":
        return
    terms = set(app.config.terms)
    for text in list(page.findall(nodes.Text)):
        step = text.parent
        while step is not None and not isinstance(step, NOT_IN):
            step = step.parent
        if step is not None or not isinstance(text.parent, nodes.paragraph):
            continue
        parts: list[nodes.Node] = []
        for piece, term in first_mentions(text.astext(), terms):
            if term is None:
                parts.append(nodes.Text(piece))
                continue
            terms.discard(term)
            link = pending_xref(
                "", nodes.inline("", piece, classes=["term"]), refdomain="std", reftype="term", reftarget=term,
                refexplicit=True, refdoc=name, refwarn=True,
            )  # fmt: skip
            parts.append(link)
        text.parent.replace(text, parts)


def search_all_modules(_app: Sphinx, page: nodes.document) -> None:
    """Let a docstring's `Name` find its entry in another module, too."""
    for link in page.findall(pending_xref):
        if link["refdomain"] == "py":
            link["refspecific"] = True


def skip_bare_fields(_app: Sphinx, _kind: str, _name: str, member: object, *_: object) -> bool | None:
    """Leave out a named tuple's field that has only Python's generated docstring. The signature names it."""
    return True if (member.__doc__ or "").startswith("Alias for field number") else None


def setup(app: Sphinx) -> None:
    app.add_config_value("terms", [], "env", list)
    app.connect("doctree-read", link_terms)
    app.connect("doctree-read", search_all_modules)
    app.connect("autodoc-skip-member", skip_bare_fields)
