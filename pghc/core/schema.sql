-- One entry per transaction. The primary key lets only one entry have a number.
create table public.chain (
    zk_id   bigint primary key,
    node_id text not null,
    hash    text not null
);

-- Rule 3: deliver in order. Each region's transactions arrive by their own subscription, so entry n can overtake entry
-- n - 1. A transaction begins with its entry, so all of it waits here. The other subscriptions continue meanwhile.
create function public.chain_in_order() returns trigger language plpgsql as $$
declare
    deadline timestamptz := clock_timestamp() + interval '10 seconds';
begin
    while new.zk_id > 1 and not exists (select from public.chain where zk_id = new.zk_id - 1) loop
        if clock_timestamp() > deadline then  -- Postgres logs the error, and the subscription tries again
            raise exception 'entry % waits for entry %, which has not arrived', new.zk_id, new.zk_id - 1;
        end if;
        perform pg_sleep(0.002);  -- a trigger cannot LISTEN
    end loop;
    notify chain;  -- wakes the waiting writers when this transaction commits
    return new;
end $$;

create trigger in_order before insert on public.chain for each row execute function public.chain_in_order();
alter table public.chain enable always trigger in_order;  -- an ordinary trigger ignores replicated rows

-- A plain DELETE replicates outside the order, and could take a lagging region's last entry.
create function public.chain_keep() returns trigger language plpgsql as $$
begin
    raise exception 'only trim_chain() may delete entries of the chain';
end $$;

create trigger keep_entries before delete or truncate on public.chain
    when (current_setting('pghc.may_delete', true) is distinct from 'on') execute function public.chain_keep();

-- A random id for each primary, by which a writer notices that its sequencer belongs to another chain.
do $$ begin execute format('comment on table public.chain is %L', 'pghc primary ' || gen_random_uuid()); end $$;
