"""Random histories of two or three transactions. They use few tables and few values, so that they often conflict."""

# ruff: noqa: S311, S608 (seeded inputs for a scratch server)

from random import Random

from pghc.explore.model.schedule import Schedule, anywhere

SCHEMA = """
create table a (id int primary key, u int unique, v int);
create table b (id int primary key, u int unique, v int, one text, two text);
alter table b alter one set storage external, alter two set storage external;
create table c (id int not null, u int unique, v int references a on delete cascade on update cascade);
alter table c add primary key (id);  -- so that its index is younger than the other
insert into a values (1, 1, 0), (2, 2, 0);
insert into b values (1, 1, 0, repeat('x', 3000), repeat('x', 3000)), (2, 2, 0, 'short', 'short');
insert into c values (1, 1, 1), (2, 2, 2);
"""
#: The second insert meets an older row on one key and a newer row on the other, so the order of the keys decides.
#: No pair of transactions can show that, and few random histories do.
RIVALS = (
    {
        "older": "insert into c values (3, 4, 1)",
        "between": "insert into c values (4, 4, 1)",
        "newer": "insert into c values (4, 5, 1)",
    },
    Schedule(homes=(0, 1, 0), orders=((0, 2, 1), (1, 0, 2), (0, 2, 1)), clock=(0, 1, 2)),
)


def history(seed: int) -> tuple[dict[str, str], Schedule]:
    """The SQL of the transactions by their names, and one schedule that is not a total order."""
    chance = Random(seed)
    if seed % 3 == 0:
        make, tables = _mostly_insert, chance.choice(["a", "c"])
    else:
        make, tables = _any_write, chance.choice(["a", "b", "c", "ab", "ac", "abc"])
    texts = {}
    for number in range(chance.choice([2, 3, 3])):
        statements = [make(chance, chance.choice(tables)) for _ in range(chance.randint(1, 3))]
        texts[f"t{number}"] = "; ".join(statements)
    schedule = chance.choice([schedule for schedule in anywhere(len(texts)) if not schedule.is_total])
    return texts, chance.choice([schedule, *schedule.other_clocks()])


def _any_write(chance: Random, table: str) -> str:
    old = chance.choice([1, 1, 2, 2, 3])
    new = chance.choice([1, 2, 3, 3, 3, 4])
    unique = chance.choice([1, 2, 3, 3, 4, "null"])
    value = chance.randint(1, 3 if table == "c" else 99)
    insert = f"insert into {table} (id, u, v) values ({new}, {unique}, {value})"
    weights = {
        f"{insert} on conflict do nothing": 3,
        f"{insert} on conflict (id) do update set v = excluded.v": 1,
        f"update {table} set v = {value} where id = {old}": 2,
        f"update {table} set v = v + 1 where u = {old}": 1,
        f"update {table} set u = {unique} where id = {old}": 2,
        f"update {table} set id = {new} where id = {old}": 1,
        f"delete from {table} where id = {old}": 2,
    }
    if table == "b":
        column, letter, length = chance.choice(["one", "two"]), chance.choice("klmn"), chance.choice([1, 3000])
        weights[f"update b set {column} = repeat('{letter}', {length}) where id = {old}"] = 4
    return chance.choices(list(weights), list(weights.values()))[0]


def _mostly_insert(chance: Random, table: str) -> str:
    """Both keys have few values, so that a row often meets one rival on each key."""
    if chance.random() < 0.25:
        return _any_write(chance, table)
    key, unique = chance.choices([3, 4, 5], k=2)
    return f"insert into {table} (id, u, v) values ({key}, {unique}, {chance.randint(1, 2)}) on conflict do nothing"
