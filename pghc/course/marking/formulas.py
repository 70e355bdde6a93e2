"""Turns a formula of LaTeX into MathML, which a browser draws without a script."""

import html
import re
from xml.etree.ElementTree import tostring

from latex2mathml.converter import convert_to_element

#: For the sanitizer. None of these can load anything, hide a text, or move it over the rest of the page.
MATH_TAGS = {
    *("math", "mrow", "mstyle", "mi", "mn", "mo", "mtext", "mspace", "mfrac", "msqrt", "mroot"),
    *("msub", "msup", "msubsup", "munder", "mover", "munderover", "mtable", "mtr", "mtd"),
}
MATH_ATTRIBUTES = {
    "math": {"display"},
    "mi": {"mathvariant"},
    "mo": {"stretchy", "fence", "form", "accent", "movablelimits"},
    "mspace": {"width"},
    "mfrac": {"linethickness"},
    "mtd": {"columnalign"},
}
_LONGEST = 2_000
#: A few macros that call each other can take hours to expand.
_MACRO = re.compile(r"\\(?:def|newcommand|newenvironment|DeclareMathOperator)")


def as_mathml(latex: str, display: str) -> str | None:
    """The formula as "inline" or "block" markup, or None if it has an error, defines a macro or is very long."""
    if len(latex) > _LONGEST or _MACRO.search(latex):
        return None
    try:
        formula = convert_to_element(latex, display=display)
    except Exception:  # its errors have no common base
        return None
    for element in formula.iter():  # its texts mix character references with a bare <
        element.text = html.unescape(element.text or "")
    return tostring(formula, encoding="unicode", short_empty_elements=False)
