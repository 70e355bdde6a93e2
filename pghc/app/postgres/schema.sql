-- The lab's schema. Run once on each primary, in database pghc, by its superuser pghc_admin. The roles pghc_admin, pghc
-- and replicator exist already. Readers use public.chain; schema pghc is bookkeeping.

create table public.chain (
    zk_id   bigint primary key check (zk_id > 0),
    -- Begins with a letter, so zk_id and node_id stay distinct when joined. The verifier checks the full pattern, which
    -- would halve the rate of a bulk load as a constraint.
    node_id text not null check (node_id >= 'a' and node_id < '{' and length(node_id) <= 31),
    hash    text not null
);

create schema if not exists pghc;

-- The entry of each request and its log position, so a retry finds its first attempt. The row with zk_id 0 has no
-- entry: its request id spells how the chain is ordered. "seen" is the time of arrival by this region's clock, and is
-- not replicated.
create table pghc.request (
    request_id uuid primary key,
    zk_id      bigint not null,
    position   bigint not null,
    seen       timestamptz not null default clock_timestamp()
);

-- Entries that have arrived and that the cursor does not cover yet. An entry that arrives before its predecessor waits
-- here until the gap is filled. An entry of the log is held back: its node_id and hash are here, and not yet in the chain.
-- pghc.apply asks for that by sending the request before the row. pghc.insert sends the row first, which shows at once.
create table pghc.early (zk_id bigint primary key, position bigint not null, node_id text, hash text);

-- The region's progress. Every log position up to "position" is settled here. The chain began at log position "chain"
-- and has every entry up to "zk_id", whose hash is "hash". Its row is also the
-- region's only lock: every change of the chain holds it. This primary's write-ahead log before "began" belongs to
-- older chains, so subscribers start reading there.
create table pghc.cursor (
    single   boolean primary key default true check (single),
    position bigint not null,
    zk_id    bigint not null,
    hash     text not null,
    chain    bigint not null,
    began    pg_lsn
) with (fillfactor = 20);  -- rewritten with every entry: room for updates on the same page
insert into pghc.cursor (position, zk_id, hash, chain) values (0, 0, '', 0);

-- The latest term in this server's data. Each primary writes it when its term begins, and it reaches replicas by the
-- write-ahead log. So a server with a lower term than others has followed a deposed primary.
create table pghc.term (single boolean primary key default true check (single), epoch bigint not null);
insert into pghc.term (epoch) values (0);

-- Entries that were held back enter the chain when they leave pghc.early, which happens under the cursor's lock. They do
-- so under a replication origin, so that they are not replicated again. A session without one borrows it, and must return
-- it even after an error, because a rollback does not.
create function pghc.release() returns trigger language plpgsql set search_path = '' as $$
begin
    if not exists (select from due where hash is not null) then
        return null;
    elsif pg_replication_origin_session_is_setup() then
        insert into public.chain select zk_id, node_id, hash from due where hash is not null order by zk_id;
        return null;
    end if;
    begin
        perform pg_replication_origin_session_setup('held');
        insert into public.chain select zk_id, node_id, hash from due where hash is not null order by zk_id;
        perform pg_replication_origin_session_reset();
    exception when others or query_canceled then
        perform pg_replication_origin_session_reset() where pg_replication_origin_session_is_setup();
        raise;
    end;
    return null;
end $$;
create trigger release after delete on pghc.early referencing old table as due execute function pghc.release();
alter table pghc.early enable always trigger release;

-- Advance the cursor over the entries that have arrived, save it, and notify waiting clients. The caller has locked the
-- cursor's row, whose content is c. The settings force the index: a plan made for a short table is kept for a long one.
create function pghc.move(c pghc.cursor) returns void
language plpgsql set search_path = '' set enable_seqscan = off set enable_sort = off as $$
declare
    was bigint := c.zk_id;
    arrived pghc.early;
begin
    for arrived in select * from pghc.early e where e.zk_id > was order by e.zk_id loop
        exit when arrived.zk_id <> c.zk_id + 1;
        c.zk_id := arrived.zk_id; c.position := arrived.position;
    end loop;
    if c.zk_id > was then
        delete from pghc.early e where e.zk_id > was and e.zk_id <= c.zk_id;
        select e.hash into c.hash from public.chain e where e.zk_id = c.zk_id;
    end if;
    update pghc.cursor set position = c.position, zk_id = c.zk_id, hash = c.hash;
    perform pg_notify('pghc', '');
end $$;

-- The triggers below run for every replicated row, while the next writer waits. To save queries they keep variables
-- until the transaction ends. "pghc.top" is the highest number that had arrived before. "pghc.zk_id" and
-- "pghc.position" follow the entries that arrive in order. Replication runs with an empty search_path.

-- Lock the cursor, because a local writer may be about to commit the same rows, and set the variables. Returns the top.
create function pghc.locked_top() returns bigint language plpgsql as $$
declare
    c pghc.cursor;
begin
    if coalesce(current_setting('pghc.top', true), '') = '' then
        set local enable_seqscan = off;  -- as in pghc.move
        select * into c from pghc.cursor for update;
        perform set_config('pghc.top', greatest(c.zk_id, max(e.zk_id),
                           (select max(h.zk_id) from pghc.early h where h.zk_id > c.zk_id))::text, true),
                set_config('pghc.zk_id', c.zk_id::text, true), set_config('pghc.position', c.position::text, true)
        from public.chain e;
    end if;
    return current_setting('pghc.top');
end $$;

-- Makes replication idempotent, and holds back a row whose request waits in pghc.early. A trigger that waited would keep
-- the cursor locked. It fires only for replicated rows (enable replica), as it would slow down a local COPY.
-- Two nodes that complete the same log entry write the same row, which is accepted once. A different row in the same
-- place is left to the primary key, which refuses it.
create function pghc.guard_chain() returns trigger language plpgsql as $$
declare
    there public.chain;
begin
    if pg_trigger_depth() > 1 then  -- from pghc.release
        return new;
    elsif new.zk_id <= pghc.locked_top() then
        select * into there from public.chain c where c.zk_id = new.zk_id;
        if found then
            return case when there <> new then new end;
        end if;
    elsif new.zk_id <= current_setting('pghc.zk_id')::bigint then  -- its request has come in order
        return new;
    end if;
    update pghc.early e set node_id = coalesce(e.node_id, new.node_id), hash = coalesce(e.hash, new.hash)
        where e.zk_id = new.zk_id returning e.zk_id, e.node_id, e.hash into there;
    if not found then
        return new;
    elsif there <> new then
        raise unique_violation using message = 'another row is held back for this place';
    end if;
    return null;
end $$;
create trigger guard before insert on public.chain for each row execute function pghc.guard_chain();
alter table public.chain enable replica trigger guard;

create function pghc.guard_request() returns trigger language plpgsql as $$
declare
    top bigint := pghc.locked_top();
    unused text;  -- an assignment is faster than "perform"
begin
    if new.zk_id > top and new.zk_id = current_setting('pghc.zk_id')::bigint + 1 then
        unused := set_config('pghc.zk_id', new.zk_id::text, true);
        unused := set_config('pghc.position', new.position::text, true);
        return new;
    end if;
    if exists (select from pghc.request r
               where r.request_id = new.request_id and r.zk_id = new.zk_id and r.position = new.position) then
        return null;
    end if;
    insert into pghc.early select new.zk_id, new.position from pghc.cursor c where c.zk_id < new.zk_id
        on conflict do nothing;
    return new;
end $$;
create trigger guard before insert on pghc.request for each row execute function pghc.guard_request();
alter table pghc.request enable replica trigger guard;

-- Moves the cursor at the end of a replicated transaction, so once for all of its entries. Entries come from several
-- regions, so n + 1 may arrive before n. Positions between two entries are void: the writer of the second had settled
-- them.
create function pghc.arrived() returns trigger language plpgsql as $$
declare
    c pghc.cursor;
begin
    if current_setting('pghc.top') <> '' then  -- only for the first row; the guards have locked the cursor
        perform set_config('pghc.top', '', true);
        select * into c from pghc.cursor;
        if current_setting('pghc.zk_id')::bigint > c.zk_id then
            c.zk_id := current_setting('pghc.zk_id'); c.position := current_setting('pghc.position');
            select e.hash into c.hash from public.chain e where e.zk_id = c.zk_id;
        end if;
        perform pghc.move(c);
    end if;
    return null;
end $$;
create constraint trigger arrived after insert on pghc.request deferrable initially deferred
    for each row execute function pghc.arrived();
alter table pghc.request enable replica trigger arrived;

-- Insert one entry as it is into the chain that began at log position "began". Returns false if that chain has ended.
-- For writers that do not read the log: the entry's log position is its number, counted from there.
create function pghc.insert(n bigint, node text, h text, request uuid, began bigint) returns boolean
language plpgsql set search_path = '' as $$
declare
    c pghc.cursor;
begin
    select * into c from pghc.cursor for update;
    if c.chain <> began then
        return false;
    end if;
    insert into public.chain values (n, node, h);
    insert into pghc.request (request_id, zk_id, position) values (request, n, began + n);
    insert into pghc.early values (n, began + n);
    if n = c.zk_id + 1 then
        perform pghc.move(c);
    end if;
    return true;
end $$;

-- Apply entries of the log: add these rows, and move the cursor by compare-and-set. The cursor must have chain "began",
-- position p0 and zk_id n0. It gets position p, zk_id n and hash h. The arrays have one element per row. Returns false,
-- and changes nothing, if another writer has moved the cursor. Rows that have already arrived by replication must be
-- the same, or the function raises unique_violation.
create function pghc.apply(began bigint, p0 bigint, n0 bigint, p bigint, n bigint, h text,
                           zk_ids bigint[], node_ids text[], hashes text[], requests uuid[], positions bigint[])
returns boolean language plpgsql set search_path = '' set enable_seqscan = off as $$
declare
    c pghc.cursor;
    early int8multirange;  -- an array would be searched from its start, for each row
begin
    select * into c from pghc.cursor for update;
    if (c.chain, c.position, c.zk_id) <> (began, p0, n0) then
        return false;
    end if;
    with turn as (delete from pghc.early e where e.zk_id <= n returning e.zk_id)
    select range_agg(int8range(turn.zk_id, turn.zk_id + 1)) into early from turn;
    if early is not null and exists (
        select from unnest(zk_ids, node_ids, hashes) u (zk_id, node_id, hash)
        where early @> u.zk_id
          and (u.node_id, u.hash) <> (select e.node_id, e.hash from public.chain e where e.zk_id = u.zk_id)
    ) then
        raise unique_violation using message = 'another row than the log''s stands there';
    end if;
    insert into pghc.request (request_id, zk_id, position)
        select u.* from unnest(requests, zk_ids, positions) u (request_id, zk_id, position)
        where early is null or not early @> u.zk_id;
    -- After the requests, so that another region holds these rows back if they come early
    insert into public.chain select u.* from unnest(zk_ids, node_ids, hashes) u (zk_id, node_id, hash)
        where early is null or not early @> u.zk_id;
    c.position := p; c.zk_id := n; c.hash := h;
    perform pghc.move(c);
    return true;
end $$;

-- How much of this server's write-ahead log is on the disk of its most advanced replica. Null if no replica is
-- connected. An unfinished pg_basebackup does not count.
create function pghc.replicated() returns pg_lsn
language sql security definer set search_path = '' as $$
    select max(r.flush_lsn) from pg_catalog.pg_stat_replication r
    join pg_catalog.pg_replication_slots s on s.active_pid = r.pid
    where s.slot_type = 'physical' and r.application_name <> 'pg_basebackup'
$$;

-- Begin an empty chain at log position p. Returns the place in the write-ahead log where it begins. Changes nothing if
-- the region already has this chain, and returns null if it has a later one.
create function pghc.begin(p bigint) returns pg_lsn language plpgsql set search_path = '' as $$
declare
    c pghc.cursor;
begin
    select * into c from pghc.cursor for update;
    if c.chain >= p then
        return case when c.chain = p then coalesce(c.began, '0/0') end;
    end if;
    truncate public.chain, pghc.request, pghc.early;
    update pghc.cursor set position = p, zk_id = 0, hash = '', chain = p, began = pg_current_wal_insert_lsn()
        returning began into c.began;
    perform pg_notify('pghc', '');
    return c.began;
end $$;
revoke execute on function pghc.begin from public;

-- Recompute the links of the entries above number "anchor" (0: from the first) up to "until", and return those that
-- have a wrong hash or no predecessor. "rows unbounded preceding" does not change lag(), but saves a third of the time,
-- because Postgres then does not search for peers.
create function pghc.anomalies(anchor bigint default 0, until bigint default 9223372036854775807)
returns table (zk_id bigint, node_id text, found text, expected text, predecessor bigint)
language sql stable parallel safe set search_path = '' as $$
    select l.zk_id, l.node_id, l.hash,
           case when coalesce(l.before, 0) = l.zk_id - 1
                then md5(l.zk_id::text || l.node_id || coalesce(l.hash_before, '')) end,
           l.before
    from (select c.zk_id, c.node_id, c.hash, lag(c.zk_id) over w as before, lag(c.hash) over w as hash_before
          from public.chain c where c.zk_id between anchor and until
          window w as (order by c.zk_id rows unbounded preceding)) l
    where (coalesce(l.before, 0) <> l.zk_id - 1
           or l.hash <> md5(l.zk_id::text || l.node_id || coalesce(l.hash_before, '')))
      and l.zk_id > anchor
    order by l.zk_id
$$;

grant usage on schema public, pghc to pghc;
grant select, insert on public.chain, pghc.request to pghc;
grant select, insert, delete on pghc.early to pghc;
grant select, update on pghc.cursor to pghc;
-- By name alone: Postgres 19 gives the first of them another parameter.
grant execute on function pg_replication_origin_session_setup, pg_replication_origin_session_reset,
    pg_replication_origin_xact_setup, pg_replication_origin_session_is_setup to pghc;
-- Appliers of the log write under this origin, so subscriptions with origin = none do not replicate their rows again.
select pg_replication_origin_create('log') where pg_replication_origin_oid('log') is null;
select pg_replication_origin_create('held') where pg_replication_origin_oid('held') is null;

create publication pghc for table public.chain, pghc.request (request_id, zk_id, position) with (publish = 'insert');
