"""Names and lists as parts of a sentence, for error messages and for the report."""

from collections.abc import Iterable

from pghc.host.wording import listed


def printable(text: str) -> str:
    """One line, without the characters that would steer a terminal."""
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)


def quoted(names: Iterable[str]) -> str:
    """The names as a list in a sentence, each in double quotes."""
    return listed(f'"{printable(name)}"' for name in names)


def counted(count: int, noun: str) -> str:
    """The number with its noun, as "1 row" or "2 rows"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def title(names: Iterable[str]) -> str:
    """The name of a pair or of a larger group."""
    return printable(" + ".join(names))


def some(items: Iterable[str], most: int | None) -> str:
    """The first few, and how many more there are."""
    names = list(dict.fromkeys(items))
    return listed(names if most is None or len(names) <= most else [*names[:most], f"{len(names) - most} more"])
