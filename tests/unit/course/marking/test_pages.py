"""A submission chooses nothing on its page but its text. tests/browser shows that none of its scripts runs."""

from nbconvert import HTMLExporter
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook, new_output

from pghc.course.marking.harmless_pages import AsText


def exported(folder, *cells, metadata=None, **resources):
    exporter = HTMLExporter(template_name="classic", preprocessors=[AsText])
    notebook = new_notebook(metadata=metadata or {})
    notebook.cells += cells  # without validation, as from a student's file
    return exporter.from_notebook_node(notebook, {"metadata": {"path": str(folder), "name": "02"}, **resources})


def test_no_metadata_of_the_notebook_reaches_the_page(tmp_path):
    widgets = {"application/vnd.jupyter.widget-state+json": {"state": {"chosen": {}}}}
    metadata = {"title": "chosen", "widgets": widgets, "language_info": {"name": "text"}}
    page, _ = exported(tmp_path, new_code_cell("import os"), metadata=metadata)
    assert "chosen" not in page
    assert '<span class="kn">import</span>' in page


def test_an_output_cannot_name_an_address_for_its_picture(tmp_path):
    cell = new_code_cell(outputs=[new_output("display_data", {"image/svg+xml": "<svg/>"})])
    cell.outputs[0].svg_filename = "/logout"
    assert "/logout" not in exported(tmp_path, cell)[0]


def test_a_link_may_lead_to_the_web_but_not_to_a_page_of_the_teachers_server(tmp_path):
    page, _ = exported(tmp_path, new_markdown_cell("[Raft](https://example.org/raft) and [more](/logout)"))
    assert 'href="https://example.org/raft"' in page
    assert "/logout" not in page


def test_nothing_rewrites_a_text_after_the_sanitizer(tmp_path):
    assert "<code>src=files/a.py</code>" in exported(tmp_path, new_markdown_cell("`src=files/a.py`"))[0]


def test_each_name_that_formgrader_prints_is_escaped(tmp_path):
    names = ["student", "first_name", "last_name", "notebook_path"]
    _, resources = exported(tmp_path, **dict.fromkeys(names, '"<b>'))
    assert {resources[name] for name in names} == {"&quot;&lt;b&gt;"}


def test_a_formula_becomes_mathml_but_the_dollar_signs_of_code_stay(tmp_path):
    page, _ = exported(tmp_path, new_markdown_cell(r"`select $1, $2` \begin{cases} a & b \end{cases}"))
    assert "<code>select $1, $2</code>" in page
    assert page.count("</mtd>") == 2


def test_a_very_long_formula_stays_as_it_was_typed(tmp_path):
    formula = f"${'a+' * 1_000}b$"
    assert formula in exported(tmp_path, new_markdown_cell(formula))[0]


def test_a_formula_with_a_macro_stays_as_it_was_typed(tmp_path):
    formula = r"$\def\q{w} \q$"
    assert formula in exported(tmp_path, new_markdown_cell(formula))[0]


def test_a_formula_shows_its_symbols_and_not_their_codes(tmp_path):
    assert "<mo>≤</mo>" in exported(tmp_path, new_markdown_cell(r"$a \le b$"))[0]
