"""Reads the SQL that a transaction has run, for the dangers that a few runs cannot show. It matches words only.

So it can take the ``id`` of a joined table for that of a sequence. Of the uses of a number's order, it misses
``greatest(id, 5)``, an alias without AS, and ties between times.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from itertools import pairwise
from typing import NamedTuple

from pghc.host.sql.tokens import TokenKind, tokens

#: The SQL behind a name: that of a function, a view, or the parent of tables. `on_write` names that of a table.
Definitions = Mapping[str, str]

_ORDER_BY = "order by"
_AFTER_ORDER_BY = {"limit", "offset", "fetch", "for", "rows", "range", "into", "loop", "returning", "on", "union"}
_RANDOM = {"random", "random_normal"}
_NEW_UUID = {"gen_random_uuid", "uuidv4", "uuid_generate_v4"}
_SAMPLE = {"tablesample", "array_sample", "array_shuffle"}
#: These turn a random number into a part of a token.
_TOKEN_MAKERS = {"md5", "sha224", "sha256", "sha384", "sha512", "digest", "chr", "substr", "substring", "to_hex"}
_COMPARISONS = {"<", ">", "<=", ">=", "between"}
_BEFORE_CONDITION = {"where", "having", "on", "by", "case", "when", "if", "elsif"}
_BEFORE_COLUMNS = {"select", "set", "returning", "then", "insert"}
_DECIDING_CALLS = {"coalesce", "nullif", "count", "min", "max"}
_ADVISORY_LOCK = re.compile(r"pg_(try_)?advisory_(xact_)?lock")
_CLOCK = re.compile(r"now|current_(date|time|timestamp)|localtime(stamp)?|(clock|statement|transaction)_timestamp")
_CODE_IN_A_STRING = re.compile(r"\s*(select|with|insert|update|delete|merge)\b", re.IGNORECASE)
#: The words before the name of a table that a statement writes, and what it does to that table.
_WRITES = {
    ("insert", "into"): "inserts into",
    ("delete", "from"): "deletes from",
    ("merge", "into"): "merges into",
    ("update",): "updates",
}
#: After these, "update" begins no statement: ``for update``, ``for no key update``.
_BEFORE_OTHER_UPDATE = {"for", "key"}
#: The branches of an upsert and of a MERGE, which write the table of their statement.
_BRANCHES = {
    ("do", "update"): "updates",
    ("then", "insert"): "inserts into",
    ("then", "update"): "updates",
    ("then", "delete"): "deletes from",
}


class WrittenTable(NamedTuple):
    """One write in a statement, with the name that it writes. ``schema``: empty unless the statement names it."""

    verb: str
    table: str
    schema: str = ""

    def tables(self, definitions: Definitions) -> set[str]:
        """The written name, with its partitions or all tables that its view uses."""
        return {self.table} | names(definitions.get(self.table, ""), definitions)


class _SqlTerm(NamedTuple):
    """A word or a name in lower case, a number or a symbol. A string is only its quote."""

    text: str
    is_word: bool


class _Word(NamedTuple):
    """A word of a statement, with its context.

    ``before``: the term before it. ``around``: the calls and the ORDER BYs that enclose it, the outermost first.
    """

    text: str
    before: str
    around: tuple[str, ...]


def on_write(table: str) -> str:
    """The name for a table's defaults, triggers and rules."""
    return f"on write {table}"


def on_event(verb: str, table: str) -> str:
    """The name for the functions of a table's triggers that a write with the verb of a `WrittenTable` fires."""
    return f"on {verb} {table}"


def bare_name(name: str) -> str:
    """The name of a table as `words` gives it: ``order`` for ``shop."Order"``."""
    return _terms(name)[-1].text


def reachable_statements(texts: Iterable[str], definitions: Definitions) -> frozenset[str]:
    """The statements of these texts, and those of all definitions that they name, directly or not."""
    found: set[str] = set()
    left = list(texts)
    while left:
        for statement in _statements(left.pop()) - found:
            found.add(statement)
            left += [definitions[word] for word in words(statement) if word in definitions]
    return frozenset(found)


def names(text: str, definitions: Definitions) -> set[str]:
    """The words of a text and of the definitions behind it."""
    return all_words(reachable_statements([text], definitions))


@lru_cache(maxsize=1024)
def words(statement: str) -> frozenset[str]:
    """Its keywords and names, in lower case and without quotes."""
    return frozenset(term.text for term in _terms(statement) if term.is_word)


def all_words(statements: Iterable[str]) -> set[str]:
    found: set[str] = set()
    for statement in statements:
        found |= words(statement)
    return found


def calls(text: str) -> set[str]:
    """The words before its opening parentheses, also in the body of a DO."""
    found: set[str] = set()
    for statement in _statements(text):
        found |= {word for word, after in pairwise(_texts(statement)) if after == "("}
    return found


def has_phrase(statements: Iterable[str], first: str, second: str) -> bool:
    """Whether the two words follow each other anywhere."""
    return any((first, second) in pairwise(_texts(statement)) for statement in statements)


def has_name(statement: str, name: str) -> bool:
    """Whether the statement has this word, other than before BY. A table may be called "order" or "group"."""
    return any(text == name and after != "by" for text, after in pairwise([*_texts(statement), ""]))


def lookup_columns(statement: str) -> set[str]:
    """The columns that a plain query of one table fixes, as in ``where name = 'ann'``."""
    texts = _texts(statement)
    if texts.count("select") != 1 or "where" not in texts or not {"or", "not", "join", "any"}.isdisjoint(texts):
        return set()
    where = texts.index("where")
    if "from" not in texts or "," in texts[texts.index("from") : where]:
        return set()
    return {before for before, text in pairwise(texts[where:]) if text == "="}


def reads_clock(text: str, definitions: Definitions) -> bool:
    return any(map(_CLOCK.fullmatch, names(text, definitions)))


def takes_lock(statement: str) -> bool:
    """Whether it asks for a lock that only one transaction can have: on a row, on a table, or an advisory one."""
    texts = _texts(statement)
    locks_rows = not {("for", "update"), ("key", "update")}.isdisjoint(pairwise(texts))
    return locks_rows or texts[:1] == ("lock",) or any(map(_ADVISORY_LOCK.fullmatch, texts))


def deciding_words(statement: str) -> set[str]:
    """The words in its conditions, sort keys and calls. It only assigns or returns the others."""
    found: set[str] = set()
    decides = [False]  # for each open parenthesis
    texts = _texts(statement)
    for before, text, after in zip(("", *texts), texts, (*texts[1:], ""), strict=False):
        if text == "(":
            decides.append(decides[-1] or before in _DECIDING_CALLS)
        elif text == ")" and len(decides) > 1:
            decides.pop()
        elif text in _BEFORE_CONDITION or text in _BEFORE_COLUMNS:
            decides[-1] = text in _BEFORE_CONDITION
        elif decides[-1] or after == "is" or not _COMPARISONS.isdisjoint({before, after}):
            found.add(text)
    return found


def sets_role(statement: str) -> bool:
    """Whether it sets a role, as in ``set local role clerk`` or ``select set_config('role', 'clerk', true)``."""
    code = [token.content for token in tokens(statement) if token.kind is not TokenKind.COMMENT]
    if "role" not in code:
        return False
    before = code[: code.index("role")]
    return before in (["set"], ["set", "local"], ["set", "session"]) or before[-2:] == ["set_config", "("]


def parameters(statement: str) -> list[str]:
    """Its placeholders, such as ``$1``, ``:id``, ``%s`` and ``@id``. The last is valid SQL: an absolute value."""
    found: list[str] = []
    for token, following in pairwise(tokens(f"{statement}\n;")):
        is_joined = following.kind is TokenKind.WORD and following.start == token.end
        if token.kind is TokenKind.PARAMETER:
            found.append(token.text)
        elif token.text == "sqlc" and following.text == ".":
            found.append("sqlc.arg")
        elif is_joined and token.text in (":", "%", "=%", "@", "=@"):
            found.append(token.text[-1] + following.text)
    return found


def compared_words(statement: str) -> set[str]:
    """The words beside a less-than or a greater-than sign, and those in max() and min().

    For ``select max(id) from post p where 5 < p.rank``, they are id, 5 and rank.
    """
    found = {word.text for word in _in_context(statement) if "max" in word.around or "min" in word.around}
    texts = _texts(statement)
    for position, text in enumerate(texts):
        if position and text in _COMPARISONS:
            found |= {texts[position - 1], _name_at(texts, position + 1)}
    return found


def sort_keys(statement: str) -> list[str]:
    """The words of its ORDER BYs, in order. A position, as in ``order by 1``, may stand for any word."""
    found: list[str] = []
    for word in _in_context(statement):
        if word.text.isdigit() and word.before in ("by", ",") and word.around[-1:] == (_ORDER_BY,):
            found += _texts(statement)
        elif _ORDER_BY in word.around:
            found.append(word.text)
    return found


def aliases(column: str, statements: Iterable[str]) -> set[str]:
    """The column's name and its aliases: id and n for ``select id as n``."""
    found = {column}
    for statement in statements:
        texts = _texts(statement)
        for position, pair in enumerate(pairwise(texts)):
            if pair == (column, "as"):
                found.add(_name_at(texts, position + 2))
    return found


def writes(statement: str) -> Iterator[WrittenTable]:
    """Its INSERTs, UPDATEs, DELETEs and MERGEs, also those in a WITH."""
    texts = _texts(statement)
    for position in range(len(texts)):
        if position and texts[position - 1] in _BEFORE_OTHER_UPDATE:
            continue
        if texts[position : position + 2] == ("update", "set"):  # a branch, unlike a rule's ``do update TABLE``
            continue
        for opening, verb in _WRITES.items():
            after = position + len(opening)
            if texts[position:after] == opening:
                start = after + 1 if texts[after : after + 1] == ("only",) else after
                *_, schema, table = ["", *_parts_at(texts, start)]
                yield WrittenTable(verb, table, schema)


def branches(statement: str) -> Iterator[WrittenTable]:
    """Its `writes`, with one for each branch of an upsert or a MERGE."""
    pairs = set(pairwise(_texts(statement)))
    for write in writes(statement):
        if write.verb != "merges into":
            yield write
        opening = {"inserts into": "do", "merges into": "then"}.get(write.verb)
        yield from (
            write._replace(verb=verb) for pair, verb in _BRANCHES.items() if pair in pairs and pair[0] == opening
        )


def is_sorted(statement: str) -> bool:
    """Whether the query itself has an ORDER BY, and not only a subquery or a window."""
    return any(word.around[:1] == (_ORDER_BY,) for word in _in_context(statement))


@lru_cache(maxsize=1024)
def chooses(statement: str, used_random: bool) -> bool:
    """Whether it takes a sample, sorts by chance, or uses a random number for anything but a token.

    ``where random() < 0.1`` and ``order by gen_random_uuid()`` choose, and ``md5(random()::text)`` does not.
    """
    for word in _in_context(statement):
        sorts = _ORDER_BY in word.around
        if word.text in _SAMPLE or (word.text in _NEW_UUID and sorts):
            return True
        if word.text in _RANDOM and used_random and (sorts or _TOKEN_MAKERS.isdisjoint(word.around)):
            return True
    return False


@lru_cache(maxsize=1024)
def _statements(text: str) -> frozenset[str]:
    """The parts between semicolons. Those in the body of a DO count, too, and those that an EXECUTE may run."""
    found: set[str] = set()
    start, is_do, is_first = 0, False, True
    for token in tokens(text):
        if token.kind is TokenKind.COMMENT:
            continue
        if is_first and token.kind is TokenKind.WORD and token.content == "do":
            is_do = True
        elif token.kind in (TokenKind.STRING, TokenKind.BODY) and (is_do or _CODE_IN_A_STRING.match(token.content)):
            found |= _statements(token.content)
        elif token.text == ";":
            found.add(text[start : token.start])
            start, is_do = token.end, False
        is_first = token.text == ";"
    found.add(text[start:])
    return frozenset(filter(None, map(str.strip, found)))


@lru_cache(maxsize=1024)
def _terms(statement: str) -> tuple[_SqlTerm, ...]:
    """The statement's tokens in lower case, without comments, and with a single quote for each string or body."""
    terms: list[_SqlTerm] = []
    for token in tokens(statement):
        if token.kind in (TokenKind.STRING, TokenKind.BODY):
            terms.append(_SqlTerm("'", is_word=False))
        elif token.kind is not TokenKind.COMMENT:
            terms.append(_SqlTerm(token.content.lower(), is_word=token.kind is not TokenKind.SYMBOL))
    return tuple(terms)


def _texts(statement: str) -> tuple[str, ...]:
    """The statement's words and symbols as plain strings, normalized by `_terms`."""
    return tuple(term.text for term in _terms(statement))


def _name_at(texts: tuple[str, ...], position: int) -> str:
    """The last part of the name that begins there: id for ``shop.post.id``."""
    return _parts_at(texts, position)[-1]


def _parts_at(texts: tuple[str, ...], position: int) -> list[str]:
    """The parts of the dotted name that begins at ``position``, such as a schema and a table."""
    parts = []
    while texts[position + 1 : position + 2] == (".",):
        parts.append(texts[position])
        position += 2
    return [*parts, texts[position] if position < len(texts) else ""]


def _in_context(statement: str) -> Iterator[_Word]:
    """Each word of the statement, with the term before it and the calls and ORDER BYs that enclose it."""
    around: list[str] = []
    before = ""
    for text, is_word in _terms(statement):
        if around[-1:] == [_ORDER_BY] and (text == ")" or text in _AFTER_ORDER_BY):
            around.pop()
        if text == "(":
            around.append(before)
        elif text == ")":
            del around[-1:]
        elif (before, text) == ("order", "by"):
            around.append(_ORDER_BY)
        elif is_word:
            yield _Word(text, before, tuple(around))
        before = text
