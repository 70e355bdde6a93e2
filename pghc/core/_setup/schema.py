"""The text of ``schema.sql``, and its parts. A wheel lacks that file unless its project declares package data."""

import re
from importlib.resources import files
from typing import NamedTuple

#: ``schema.sql`` without its comments. A test keeps the two equal.
COPY = """
create table public.chain (
    zk_id   bigint primary key,
    node_id text not null,
    hash    text not null
);

create function public.chain_in_order() returns trigger language plpgsql as $$
declare
    deadline timestamptz := clock_timestamp() + interval '10 seconds';
begin
    while new.zk_id > 1 and not exists (select from public.chain where zk_id = new.zk_id - 1) loop
        if clock_timestamp() > deadline then
            raise exception 'entry % waits for entry %, which has not arrived', new.zk_id, new.zk_id - 1;
        end if;
        perform pg_sleep(0.002);
    end loop;
    notify chain;
    return new;
end $$;

create trigger in_order before insert on public.chain for each row execute function public.chain_in_order();
alter table public.chain enable always trigger in_order;

do $$ begin execute format('comment on table public.chain is %L', 'pghc primary ' || gen_random_uuid()); end $$;
"""


class OrderTrigger(NamedTuple):
    """The trigger of rule 3: the body of its function, and the statements that restore both."""

    body: str
    replace_function: str
    replace_trigger: str


def schema_text() -> str:
    core = __package__.rpartition(".")[0]
    file = files(core).joinpath("schema.sql")
    return file.read_text(encoding="utf-8") if file.is_file() else COPY


def without_comments(code: str) -> str:
    return re.sub(r"\s*--.*", "", code).strip()


def order_trigger() -> OrderTrigger:
    """The chain's trigger ``in_order`` from ``schema.sql``: its function's body, and the SQL that recreates both."""
    text = schema_text()
    [(function, body)] = re.findall(r"(?ms)^create (function public\.chain_in_order.*?\$\$(.*?)\$\$)", text)
    [trigger] = re.findall(r"(?m)^create (trigger in_order[^;]*)", text)
    return OrderTrigger(body, f"create or replace {function}", f"create or replace {trigger}")
