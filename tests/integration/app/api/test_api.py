"""API nodes on a running cluster: the promises that their clients rely on."""

import json
import os
import random
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from hashlib import md5
from pathlib import Path
from uuid import uuid4

import httpx
import psutil
import pytest

from pghc.app.entries import Entry
from pghc.app.postgres.reader import Reader
from pghc.app.postgres.store import Store
from pghc.app.writers.choosing import open_writer
from pghc.app.zookeeper.log import Log
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.faults.injection import Faults
from pghc.errors import Unavailable
from pghc.lab.lab import Lab
from pghc.lab.runs import chains, runner
from pghc.lab.runs.crew import Crew
from tests.helpers import ROOT
from tests.helpers.appending import held
from tests.helpers.clusters import begun
from tests.helpers.waiting import eventually, until

Row = dict[str, object]


@pytest.fixture
def urls(cluster: Embedded, client: httpx.Client) -> dict[str, str]:
    """Each region's API node, as clients of that region reach it; all take appends, and the chain is empty."""
    views = begun(cluster)
    urls = {name: f"http://{view.addresses[f'{name}-api']}" for name, view in views.items()}
    with ExitStack() as stack:
        servers = [
            stack.enter_context(Reader(view, server, connections=1))
            for name, view in views.items()
            for server in cluster.topology.region(name).databases
        ]

        def all_have_it() -> bool:
            with suppress(Unavailable):  # of a server that stands still for a moment
                return len({server.cursor().chain for server in servers}) == 1
            return False

        until("every replica's new chain", all_have_it)  # reads are of replicas

    def open_again() -> bool:
        """The test before may have hurt the nodes or their primaries."""
        return all(client.get(f"{url}/health/ready").json()["appends"] for url in urls.values())

    until("every node's writer", open_again)
    return urls


@pytest.fixture(scope="module")
def client() -> Iterator[httpx.Client]:
    """Threads may share it. It keeps no connection, as httpx may close an idle one that another thread has just got."""
    with httpx.Client(timeout=30, headers={"Connection": "close"}) as client:
        yield client


def rows_of(cluster: Embedded, region: str) -> list[Row]:
    with Store(cluster.view(region)) as store:
        return [row._asdict() for row in store.chain()]


def the_chain(cluster: Embedded) -> list[Row]:
    """The chain that all regions have once nothing moves any more."""
    chains.settle([cluster.view(name) for name in cluster.topology.names])
    one, *others = [rows_of(cluster, name) for name in cluster.topology.names]
    assert all(rows == one for rows in others)
    return one


class OwnNode:
    """An API node of our own beside the cluster's."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process
        self.log: list[dict[str, object]] = []
        assert process.stderr
        for line in process.stderr:
            self.log.append(json.loads(line))
            if self.log[-1]["event"] == "listening":
                self.port = int(str(self.log[-1]["port"]))
                self.url = f"http://127.0.0.1:{self.port}"
                return
        raise AssertionError(f"it did not start: {self.log}")

    def end(self, number: signal.Signals = signal.SIGTERM) -> int:
        """Its exit code; the rest of its log is in ``log`` afterwards."""
        self.process.send_signal(number)
        _, rest = self.process.communicate(timeout=30)
        self.log += [json.loads(line) for line in rest.splitlines()]
        return self.process.returncode


@contextmanager
def own_node(cluster: Embedded, region: str, **settings: object) -> Iterator[OwnNode]:
    environment = {f"PGHC_API_{name.upper()}": str(value) for name, value in settings.items()}
    process = subprocess.Popen(
        [sys.executable, "-m", "pghc", "api", "--dir", cluster.directory, "--region", region, "--port", "0"],
        stderr=subprocess.PIPE,
        text=True,
        env=os.environ | environment,
    )
    try:
        yield OwnNode(process)
    finally:
        process.kill()
        process.wait()


def once_there(client: httpx.Client, url: str, position: str | int) -> httpx.Response:
    """What a node reads that has reached the position. For as long as it has not, it may say 503."""
    deadline = time.monotonic() + 20
    while (answer := client.get(url, headers={"PGHC-Position": str(position)})).status_code == 503:
        assert time.monotonic() < deadline, answer.text
    return answer


def once_taken(client: httpx.Client, url: str, headers: dict[str, str] | None = None) -> httpx.Response:
    """What a node says to an append once its servers answer it. For as long as one stands still, it may say 503 or 504:
    then it is tried again as a client would, under its key.
    """
    headers = {"Idempotency-Key": str(uuid4())} if headers is None else headers
    deadline = time.monotonic() + 60
    while (answer := client.post(f"{url}/chain", headers=headers)).status_code in (503, 504):
        assert time.monotonic() < deadline, answer.text
        time.sleep(0.1)
    return answer


@contextmanager
def agreement_takes(cluster: Embedded, milliseconds: float) -> Iterator[None]:
    """Appends in us-east take at least so long before they have a number, whoever leads the ZooKeeper servers."""
    faults = Faults(cluster)
    with faults.slow("us-east", "eu-west", milliseconds), faults.slow("us-east", "ap-south", milliseconds):
        yield


# What the original clients do


def test_a_client_that_recomputes_the_hashes_agrees_with_every_row(urls: dict[str, str], client: httpx.Client) -> None:
    for turn in range(12):
        answer = client.post(f"{urls[list(urls)[turn % 3]]}/chain")
        assert answer.status_code == 200
        assert list(answer.json()) == ["zk_id", "node_id", "hash"]
    position = answer.headers["PGHC-Position"]
    newest = once_there(client, f"{urls['us-east']}/chain/recent", position).json()
    assert [row["zk_id"] for row in newest] == list(range(12, 2, -1))
    everything = once_there(client, f"{urls['us-east']}/chain/recent?limit=100", position).json()[::-1]
    assert [row["zk_id"] for row in everything] == list(range(1, 13))
    assert {row["node_id"] for row in everything} == {f"{region}-primary" for region in urls}
    before = ""
    for row in everything:
        text = f"{row['zk_id']}{row['node_id']}{before}"
        before = md5(text.encode(), usedforsecurity=False).hexdigest()
        assert row["hash"] == before


def test_ping_config_and_verification_answer_in_every_region(urls: dict[str, str], client: httpx.Client) -> None:
    assert client.get(f"{urls['us-east']}/chain/verify").json()["valid"] is None
    for region, url in urls.items():
        assert client.get(f"{url}/ping").text == "pong"
        config = client.get(f"{url}/cluster/config").json()
        assert (config["num_bdr_groups"], config["num_total_pg_nodes"], config["region"]) == (3, 9, region)
        position = once_taken(client, url).headers["PGHC-Position"]
        verdict = once_there(client, f"{url}/chain/verify?last=100", position).json()
        assert verdict["valid"] is True
        assert verdict["checked"]["entries"] == int(position)


def test_a_tampered_row_is_found_by_verification(cluster: Embedded, urls: dict[str, str], client: httpx.Client) -> None:
    for _ in range(5):
        once_taken(client, urls["eu-west"])
    with Reader(cluster.view("eu-west"), "eu-west-primary", admin=True) as admin, admin.connection("tamper") as session:
        session.execute("update public.chain set hash = md5('x') where zk_id = 3")
    deadline = time.monotonic() + 20
    # One verdict, as the next is of another replica, which the row may not have reached
    while (verdict := client.get(f"{urls['eu-west']}/chain/verify").json()).get("valid") is not False:
        assert time.monotonic() < deadline, verdict
    assert verdict["anomalies"][0]["zk_id"] == 3
    begun(cluster)


def test_a_node_that_starts_before_the_databases_are_made_is_ready_afterwards(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    with Reader(cluster.view("us-east"), "us-east-primary", admin=True) as admin:
        with admin.connection("hide") as session:
            session.execute("alter table pghc.cursor rename to hidden")
        try:
            with own_node(cluster, "us-east") as node:
                assert eventually(lambda: client.get(f"{node.url}/metrics").status_code == 200)
                assert eventually(lambda: client.get(f"{node.url}/health/ready").status_code == 503)
                time.sleep(1)  # it has looked at the servers, and more than once
                with admin.connection("show") as session:
                    session.execute("alter table pghc.hidden rename to cursor")
                assert eventually(lambda: client.get(f"{node.url}/health/ready").json()["appends"])
                assert once_taken(client, node.url).json()["zk_id"] == 1
        finally:
            with admin.connection("show") as session:
                session.execute("alter table if exists pghc.hidden rename to cursor")


def test_every_documented_route_answers(urls: dict[str, str], client: httpx.Client) -> None:
    client.post(f"{urls['us-east']}/chain")
    page = (ROOT / "docs/lab/http-api.md").read_text()
    documented = re.findall(r"^\| `(GET|POST) (/\S*)` \|", page, re.MULTILINE)
    for method, path in documented:
        assert client.request(method, urls["us-east"] + path).status_code == 200, path
    described = client.get(f"{urls['us-east']}/openapi.json").json()["paths"]
    assert {"/chain", "/docs"} <= {path.partition("?")[0] for _, path in documented} <= {*described, "/docs"}
    for path in described.keys() - {"/chain"}:
        assert client.get(urls["us-east"] + path).status_code == 200, path


# Exactly once


def test_the_same_key_gives_the_same_row_through_every_node_also_at_the_same_time(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    keys = [f"order {n}".replace(" ", "-") for n in range(5)]
    with ThreadPoolExecutor(30) as pool:

        def post(url: str, key: str) -> Row:
            answer = once_taken(client, url, {"Idempotency-Key": key})
            assert answer.status_code == 200, answer.text
            row: Row = answer.json()
            return row

        asked = [(url, key) for key in keys for url in list(urls.values()) * 2]
        rows = list(pool.map(lambda each: post(*each), asked))
        again = [post(url, key) for url, key in asked[:3]]
    by_key = {key: {json.dumps(row) for (_, k), row in zip(asked, rows, strict=True) if k == key} for key in keys}
    assert all(len(each) == 1 for each in by_key.values())
    assert len({*map(str, rows)}) == len(keys)
    assert again == rows[:3]
    chain = the_chain(cluster)
    assert len(chain) == len(keys)
    assert all(row in chain for row in rows)


def test_a_key_whose_node_was_killed_in_between_gives_one_row(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    keys = [str(uuid4()) for _ in range(8)]
    with ThreadPoolExecutor(len(keys)) as pool:

        def first_try(key: str) -> None:
            with suppress(httpx.TransportError):
                client.post(f"{urls['ap-south']}/chain", headers={"Idempotency-Key": key})

        tries = [pool.submit(first_try, key) for key in keys]
        time.sleep(0.15)  # less than ap-south's way to the ZooKeeper leader and back
        with Faults(cluster).kill("ap-south-api"):
            for each in tries:
                each.result()
            rows = [once_taken(client, urls["us-east"], {"Idempotency-Key": key}) for key in keys]
    assert [row.status_code for row in rows] == [200] * len(keys)
    again = [once_taken(client, urls["ap-south"], {"Idempotency-Key": key}).json() for key in keys]
    assert again == [row.json() for row in rows]
    assert sorted(row["zk_id"] for row in again) == list(range(1, len(keys) + 1))
    assert len(the_chain(cluster)) == len(keys)


# Never back in time


def test_a_read_that_carries_a_position_shows_the_entry_in_whatever_region(
    urls: dict[str, str], client: httpx.Client
) -> None:
    for turn in range(9):
        writer, reader = random.sample(list(urls), 2)
        written = once_taken(client, urls[writer])
        position = written.headers["PGHC-Position"]
        answer = once_there(client, f"{urls[reader]}/chain/recent", position)
        assert answer.status_code == 200, answer.text
        assert answer.json()[0]["zk_id"] >= turn + 1
        assert written.json() in answer.json()
        assert int(answer.headers["PGHC-Position"]) >= int(position)


def test_reads_fall_back_to_another_replica_and_then_to_the_primary(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    faults, url = Faults(cluster), f"{urls['eu-west']}/chain"
    with faults.kill("eu-west-replica-1"), faults.pause("eu-west-replica-2"):
        for _ in range(4):
            position = once_taken(client, urls["eu-west"]).headers["PGHC-Position"]
            answer = once_there(client, f"{url}/recent", position)
            assert answer.status_code == 200, answer.text
            assert answer.json()[0]["zk_id"] >= int(position)


def test_reads_go_on_without_the_primary_and_appends_say_so(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    url = urls["us-east"]
    position = once_taken(client, url).headers["PGHC-Position"]
    assert once_there(client, f"{url}/chain/recent", position).status_code == 200
    for replica in cluster.topology.region("us-east").replica_names:  # that answer may have been the primary's
        with Reader(cluster.view("us-east"), replica) as reader:
            reader.reached(int(position), 60)
    with Faults(cluster).kill("us-east-primary"):
        answer = once_there(client, f"{url}/chain/recent", position)
        assert answer.status_code == 200, answer.text
        assert eventually(lambda: client.get(f"{url}/health/ready").json() == {"reads": True, "appends": False})
        key = {"Idempotency-Key": str(uuid4())}
        refused = client.post(f"{url}/chain", headers=key)
        assert (refused.status_code, refused.json()["outcome"]) == (503, "indefinite"), "it may be a retry"
        assert refused.json()["node"] == "us-east-primary"
    assert once_taken(client, url, key).status_code == 200


def test_a_position_that_no_region_has_is_a_conflict_and_not_worth_a_retry(
    urls: dict[str, str], client: httpx.Client
) -> None:
    # While some region does not answer in time, as it may not when it is asked first, nobody knows: that is a 503
    answer = once_there(client, f"{urls['us-east']}/chain/recent", 1_000_000)
    assert answer.status_code == 409
    assert "retry-after" not in answer.headers


def test_a_position_that_only_the_log_still_has_is_worth_a_retry(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    """Its primary was lost with its disk before the row had travelled; the log gives it back."""
    url = urls["us-east"]
    position = int(client.post(f"{url}/chain").headers["PGHC-Position"])
    acquaint(client, url)
    with Log(cluster.view("us-east")) as log:
        log.take(Entry("us-east-primary", (str(uuid4()),)))
    answer = client.get(f"{url}/chain/recent", headers={"PGHC-Position": str(position + 1)})
    assert answer.status_code == 503, answer.text
    assert client.post(f"{url}/chain").status_code == 200  # whoever waits for the row makes it
    assert once_there(client, f"{url}/chain/recent", position + 1).status_code == 200


# Errors


@pytest.mark.parametrize("writer", ["causal", "broadcast"])
def test_without_a_quorum_appends_are_refused_for_certain_and_reads_go_on(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client, writer: str
) -> None:
    faults = Faults(cluster)
    with own_node(cluster, "us-east", append_seconds=2, writer=writer) as node:
        assert once_taken(client, node.url).status_code == 200
        with faults.kill("eu-west-zookeeper"), faults.kill("ap-south-zookeeper"):
            assert eventually(lambda: client.post(f"{node.url}/chain").status_code == 503)
            answer = client.post(f"{node.url}/chain")
            assert (answer.status_code, answer.json()["outcome"]) == (503, "definite")
            assert int(answer.headers["Retry-After"]) >= 1
            key = answer.json()["request_id"]
            assert client.get(f"{node.url}/chain/recent").status_code == 200
            assert client.get(f"{node.url}/health/ready").status_code == 200
        assert once_taken(client, node.url).status_code == 200
    with Store(cluster.view("us-east")) as store:
        assert store.entry(key) is None


@pytest.mark.exhaustive("a rare condition of the servers")
def test_a_retry_is_answered_after_the_entries_before_it_have_arrived(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    near, far, here = cluster.topology.names
    key = str(uuid4())
    with own_node(cluster, here) as node, Store(cluster.view(here)) as store:
        assert once_taken(client, node.url).status_code == 200
        with ExitStack() as stack:
            first, second = (stack.enter_context(open_writer("causal", cluster.view(name))) for name in (near, far))
            stack.enter_context(Faults(cluster).cut(near, here))
            first.append(str(uuid4()), 30)
            row = second.append(key, 30)
            assert eventually(lambda: store.entry(key) == row)
            answer = client.post(f"{node.url}/chain", headers={"Idempotency-Key": key})
            assert (answer.status_code, answer.json()["zk_id"]) == (200, row.zk_id)
            assert store.cursor().zk_id >= row.zk_id


def test_an_append_whose_primary_stops_in_between_is_indefinite_and_its_key_finds_it_afterwards(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    view, faults = cluster.view("us-east"), Faults(cluster)
    with own_node(cluster, "us-east", append_seconds=4) as node, ThreadPoolExecutor(1) as pool:
        assert once_taken(client, node.url).status_code == 200
        with Store(view) as store, Log(view) as log, held(store):  # so that it is in the log, and no row
            tip = log.tip()
            post = pool.submit(client.post, f"{node.url}/chain")
            assert eventually(lambda: log.tip() > tip)
            with faults.pause("us-east-primary"):
                answer = post.result()
                key = {"Idempotency-Key": answer.json()["request_id"]}
                retry = client.post(f"{node.url}/chain", headers=key)
        assert (answer.status_code, answer.json()["outcome"]) == (504, "indefinite")
        assert (retry.status_code, retry.json()["outcome"]) == (503, "indefinite")
        # A node may still refuse until its session is back
        rows = [once_taken(client, url, key) for url in (*urls.values(), node.url)]
    assert {row.status_code for row in rows} == {200}
    assert len({row.text for row in rows}) == 1


@pytest.mark.parametrize(
    ("chain", "writer"),
    [
        ("locked", "causal"),
        pytest.param("naive", "broadcast", marks=pytest.mark.exhaustive("a further pair of orderings")),
    ],
)
def test_a_node_whose_writer_orders_otherwise_than_the_chain_refuses_and_names_both_orderings(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client, chain: str, writer: str
) -> None:
    views = [cluster.view(name) for name in urls]
    with own_node(cluster, "us-east", writer=writer) as node:
        chains.begin_chain(views, chain)
        answer = once_taken(client, node.url, {})  # without a key: one of these writers takes none
        assert (answer.status_code, answer.json()["outcome"]) == (409, "definite")
        assert answer.json()["type"] == "urn:pghc:wrong-kind"
        assert f"'{chain}'" in answer.json()["detail"]
        assert client.get(f"{node.url}/chain/recent").json() == []
        begun(cluster)
        assert eventually(lambda: client.post(f"{node.url}/chain").status_code == 200), "the chain is its own again"


def test_while_a_run_uses_the_chain_a_node_stands_back_and_names_it_and_the_run_is_valid(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    key = {"Idempotency-Key": str(uuid4())}
    assert eventually(lambda: client.post(f"{urls['us-east']}/chain", headers=key).status_code == 200)
    answers: list[httpx.Response] = []

    def ask(crew: Crew) -> None:
        for url in urls.values():
            crew.wait(0.5)
            answers.append(client.post(f"{url}/chain"))

    run = runner.run(cluster, "causal", clients=1, seconds=3, during=ask)
    assert run.verdict.valid, str(run.verdict)
    assert {answer.status_code for answer in answers} == {503}
    for answer in answers:
        assert (answer.json()["type"], answer.json()["outcome"]) == ("urn:pghc:in-use", "definite")
        assert f"a run of causal: process {os.getpid()} of " in answer.json()["detail"]
    assert eventually(lambda: client.post(f"{urls['us-east']}/chain").status_code == 200)


# The end of a node


def test_a_node_that_is_told_to_end_answers_every_open_request_and_ends_within_seconds(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    with own_node(cluster, "us-east", append_seconds=30) as node, ThreadPoolExecutor(24) as pool, ExitStack() as slow:
        assert once_taken(client, node.url).status_code == 200
        slow.enter_context(agreement_takes(cluster, 1500))

        def post(key: str) -> httpx.Response:
            return client.post(f"{node.url}/chain", headers={"Idempotency-Key": key})

        keys = [str(uuid4()) for _ in range(24)]
        posts = [pool.submit(post, key) for key in keys]
        open_now = "pghc_open_requests 25.0"  # ours, and the one that asks
        assert eventually(lambda: open_now in client.get(f"{node.url}/metrics").text or any(p.done() for p in posts))
        began = time.monotonic()
        code = node.end()
        took = time.monotonic() - began
        answers = [each.result() for each in posts]
    assert code == 0
    assert took < 15, "as if it waited for the appends, which have 30 s"
    assert {answer.status_code for answer in answers} <= {200, 503, 504}
    outcomes = {answer.json().get("outcome") for answer in answers if answer.status_code != 200}
    assert outcomes <= {"definite", "indefinite"}
    # The sessions of that node were slowed down, too, and may be renewed
    again = [once_taken(client, urls["us-east"], {"Idempotency-Key": key}) for key in keys]
    for first, second in zip(answers, again, strict=True):
        assert second.status_code == 200, second.text
        assert first.status_code != 200 or first.json() == second.json()


@pytest.mark.exhaustive("a rare condition of the servers")
def test_a_cluster_s_node_serves_with_the_writer_of_its_configuration(
    cluster: Embedded, urls: dict[str, str], client: httpx.Client
) -> None:
    with own_node(cluster, "eu-west", writer="broadcast") as node:
        assert eventually(lambda: client.get(f"{node.url}/health/ready").json()["appends"])
        with ThreadPoolExecutor(32) as pool:
            answers = list(pool.map(lambda _: client.post(f"{node.url}/chain"), range(96)))
        assert {answer.status_code for answer in answers} == {200}
        assert sorted(answer.json()["zk_id"] for answer in answers) == list(range(1, 97))
        with ThreadPoolExecutor(32) as pool:
            keys = [f"key-{n % 24}" for n in range(72)]
            rows = pool.map(lambda key: once_taken(client, node.url, {"Idempotency-Key": key}).text, keys)
            assert len(set(zip(keys, rows, strict=True))) == 24
        newest = once_there(client, f"{node.url}/chain/recent?limit=1", 96 + 24)
        assert newest.json()[0]["zk_id"] == 96 + 24
        assert once_there(client, f"{node.url}/chain/verify", 96 + 24).json()["valid"] is True
        assert node.end() == 0


# Secrets


def test_a_node_tells_nothing_without_its_token_and_no_secret_is_in_a_log_or_a_command_line(
    cluster: Embedded, urls: dict[str, str], tmp_path: Path, client: httpx.Client
) -> None:
    token = "a-token-of-some-length"
    (tmp_path / "token").write_text(token)
    who = cluster.view("us-east").credentials
    secrets = [token, who.password, who.admin_password, who.zookeeper_password]
    with own_node(cluster, "us-east", token_file=tmp_path / "token", log_level="debug") as node:
        assert client.post(f"{node.url}/chain").status_code == 401
        shown = {"Authorization": f"Bearer {token}"}
        assert eventually(lambda: "pghc_writer_open 1.0" in client.get(f"{node.url}/metrics", headers=shown).text)
        assert client.post(f"{node.url}/chain", headers=shown).status_code == 200
        assert client.get(f"{node.url}/metrics", headers=shown).status_code == 200
        commands = [" ".join(process.info["cmdline"] or ()) for process in psutil.process_iter(["cmdline"])]
        node.end()
    logs = [*map(json.dumps, node.log), *(cluster.log(f"{name}-api").read_text() for name in urls)]
    assert not [line for line in (*commands, *logs) if any(secret in line for secret in secrets)]
    assert {line["status"] for line in node.log if line["event"] == "request"} == {200, 401}


def test_what_a_node_measures_is_there_for_prometheus(urls: dict[str, str], client: httpx.Client) -> None:
    client.post(f"{urls['us-east']}/chain")
    wanted = r'pghc_log_position\{node="us-east-replica-2"\} ([1-9]\d*)'
    up = 'pghc_server_up{node="us-east-primary"} 1.0'  # as of the last look, which a stall may have spoilt

    def measured() -> bool:
        text = client.get(f"{urls['us-east']}/metrics").text
        return up in text and bool(re.search(wanted, text))

    assert eventually(measured)
    answer = client.get(f"{urls['us-east']}/metrics")
    assert answer.headers["content-type"].startswith("text/plain; version=0.0.4")
    for name in (
        'pghc_appends_total{outcome="ok"}',
        'pghc_appends_total{outcome="indefinite"}',
        "pghc_predecessor_wait_seconds_count",
        'pghc_replication_lag_entries{node="us-east-replica-1"}',
        'pghc_watermark{node="us-east-primary"}',
    ):
        assert name in answer.text


def test_status_shows_every_api_node(cluster: Embedded) -> None:
    def shown() -> bool:
        nodes = {node.name: node for node in cluster.status().nodes if node.role == "api"}
        assert list(nodes) == [f"{name}-api" for name in cluster.topology.names]
        return all(node.accessible and "reads: yes" in node.detail for node in nodes.values())

    assert eventually(shown)


def test_a_notebook_asks_a_regions_node_and_shows_the_token_of_its_environment(
    cluster: Embedded, urls: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Lab(cluster).api("eu-west") as node:
        assert str(node.base_url).rstrip("/") == urls["eu-west"]
        assert "authorization" not in node.headers
        assert node.post("/chain").json()["node_id"] == "eu-west-primary"
    (tmp_path / "token").write_text(f"{'t' * 32}\n")
    monkeypatch.setenv("PGHC_API_TOKEN_FILE", str(tmp_path / "token"))
    with Lab(cluster).api("eu-west") as node:
        assert node.headers["authorization"] == f"Bearer {'t' * 32}"
        assert "t" * 32 not in repr(node)
        assert "t" * 32 not in repr(node.headers)


# Whatever is sent


def acquaint(client: httpx.Client, url: str) -> None:
    """Let a node ask the other regions who has an entry that nobody has. The first time that takes several round trips:
    on a busy machine more time than a read has, and then the answer is 503.
    """
    assert once_there(client, f"{url}/chain/recent", 1_000_000).status_code == 409


@pytest.mark.exhaustive("a long random search")
def test_schemathesis_finds_nothing(urls: dict[str, str], client: httpx.Client, tmp_path: Path) -> None:
    acquaint(client, urls["us-east"])
    url = f"{urls['us-east']}/openapi.json"
    command = [sys.executable, "-m", "schemathesis.cli", "run", url, "--url", urls["us-east"]]
    command += ["--checks", "all", "--phases", "examples,coverage"]
    found = subprocess.run(
        [*command, "--seed", "5", "--no-color", "--generation-database", "none"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=250,
        check=False,
    )
    assert found.returncode == 0, found.stdout[-5000:] + found.stderr[-2000:]
    assert "8 selected / 8 total" in found.stdout
