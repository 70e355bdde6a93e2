"""The WAN's promises, on real sockets and without any database."""

import asyncio
import contextlib
import errno
import socket
import struct
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from itertools import cycle

import pytest

from pghc.cluster.links import WINDOW, Jitter, Wan
from pghc.cluster.topology_files import parse
from pghc.errors import BadInput
from pghc.topology import Address, Topology

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]

#: For what arrives, on a busy machine.
SECONDS = 40


def two_regions(there: float = 20, back: float = 40) -> Topology:
    places = [{"name": name, "latitude": 0, "longitude": 0} for name in ("a", "b")]
    return parse({"regions": places, "delays_ms": {"a -> b": there, "b -> a": back}})


async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
        writer.write_eof()
    writer.close()


class World:
    """Region a, which sees through the WAN what ``serve`` does in region b."""

    def __init__(self, wan: Wan, address: Address) -> None:
        self.wan, self.address = wan, address

    async def dial(self) -> Streams:
        return await asyncio.open_connection(self.address.host, self.address.port, limit=8 * WINDOW)


@contextlib.asynccontextmanager
async def world(
    topology: Topology, serve: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]] = echo
) -> AsyncIterator[World]:
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    wan = Wan(topology)
    upstream = Address("127.0.0.1", server.sockets[0].getsockname()[1])
    try:
        yield World(wan, await wan.listen("a", "b-primary", "postgres", upstream))
    finally:
        wan.close()
        server.close()
        await asyncio.sleep(0.05)  # let the streams see that they were ended


def unused() -> socket.socket:
    """Where nobody listens, and nobody else can."""
    place = socket.socket()
    place.bind(("127.0.0.1", 0))
    return place


async def ping(streams: Streams, payload: bytes = b"x") -> float:
    """Seconds until the echo of ``payload`` is here."""
    reader, writer = streams
    begin = time.perf_counter()
    writer.write(payload)
    assert await asyncio.wait_for(reader.readexactly(len(payload)), SECONDS) == payload
    return time.perf_counter() - begin


def run(scenario: Callable[[], Awaitable[None]]) -> None:
    async def limited() -> None:
        async with asyncio.timeout(250):
            await scenario()

    asyncio.run(limited())


async def best_of(streams: Streams, expected: float) -> float:
    """The shortest round trip: what the WAN adds, without what a busy machine adds. Tries until it is as expected."""
    trips = [await ping(streams) for _ in range(4)]
    deadline = time.monotonic() + SECONDS
    while min(trips) != near(expected) and time.monotonic() < deadline:
        trips.append(await ping(streams))
    return min(trips)


def near(seconds: float) -> object:
    return pytest.approx(seconds, rel=0.05, abs=0.001)


@pytest.mark.parametrize(("there", "back"), [(40, 40), (95, 95), (20, 100), (100, 20), (3, 3)])
@pytest.mark.timing
def test_a_round_trip_takes_both_directions_delays_within_five_percent(there: float, back: float) -> None:
    async def scenario() -> None:
        async with world(two_regions(there, back)) as here:
            streams = await here.dial()
            await ping(streams)
            expected = (there + back) / 1000
            assert await best_of(streams, expected) == near(expected)

    run(scenario)


@pytest.mark.timing
def test_opening_a_connection_costs_a_round_trip_of_its_own() -> None:
    async def scenario() -> None:
        async with world(two_regions(50, 50)) as here:
            took = [1.0]
            deadline = time.monotonic() + SECONDS
            while min(took) >= 0.29 and time.monotonic() < deadline:  # on a busy machine not the first
                begin = time.perf_counter()
                await ping(await here.dial())
                took.append(time.perf_counter() - begin)
            assert 0.19 < min(took) < 0.29, "two round trips, and not three"

    run(scenario)


def test_bytes_arrive_complete_and_in_order_while_the_delay_shrinks() -> None:
    async def scenario() -> None:
        async with world(two_regions(30, 30)) as here:
            reader, writer = await here.dial()
            sent = b"".join(n.to_bytes(4) for n in range(100_000))

            async def send() -> None:
                for begin in range(0, len(sent), 5_000):
                    here.wan.set_link("a", "b", delay_ms=30 - 30 * begin / len(sent))
                    writer.write(sent[begin : begin + 5_000])
                    await asyncio.sleep(0.002)

            _, received = await asyncio.gather(send(), reader.readexactly(len(sent)))
            assert received == sent

    run(scenario)


def test_bytes_arrive_in_order_while_jitter_begins_shrinks_and_meets_a_cut() -> None:
    async def scenario() -> None:
        async with world(two_regions(0, 0)) as here:
            sent = b"".join(n.to_bytes(4) for n in range(100_000))
            changes = cycle([{"jitter_ms": 80}, {}, {"state": "cut"}, {"state": "open"}, {"jitter_ms": 0}, {}])
            connections = [await here.dial() for _ in range(3)]
            for streams in connections:
                await ping(streams)
            for begin in range(0, len(sent), 5_000):
                here.wan.set_link("a", "b", **next(changes))
                for _reader, writer in connections:
                    writer.write(sent[begin : begin + 5_000])
                await asyncio.sleep(0.002)
            here.wan.heal_links()
            for reader, _writer in connections:
                assert await reader.readexactly(len(sent)) == sent

    run(scenario)


def test_a_link_without_a_delay_gets_the_jitter_of_its_seed() -> None:
    async def scenario() -> None:
        async with world(two_regions(0, 0)) as here:
            await ping(streams := await here.dial())
            here.wan.set_link("a", "b", jitter_ms=2000, seed=7)
            drawn = Jitter(2000, 7, "a b").extra_ms(here, 0) / 1000
            assert await ping(streams) > drawn - 0.002 > 0.05

    run(scenario)


def test_the_delay_of_one_direction_can_be_changed_alone_on_an_open_connection() -> None:
    async def scenario() -> None:
        async with world(two_regions(40, 40)) as here:
            streams = await here.dial()
            await ping(streams)
            here.wan.set_link("a", "b", delay_ms=80)
            assert await best_of(streams, 0.120) == near(0.120)
            here.wan.set_link("a", "b", delay_ms=0)
            assert await best_of(streams, 0.040) == near(0.040)
            here.wan.heal_links()
            assert await best_of(streams, 0.080) == near(0.080)

    run(scenario)


@pytest.mark.parametrize("direction", [("a", "b"), ("b", "a")])
def test_a_cut_holds_what_is_sent_and_healing_delivers_it(direction: tuple[str, str]) -> None:
    async def scenario() -> None:
        async with world(two_regions(5, 5)) as here:
            reader, writer = await here.dial()
            await ping((reader, writer))
            here.wan.set_link(*direction, state="cut")
            writer.write(b"hello")
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(reader.read(1), 0.3)
            here.wan.set_link(*direction, state="open")
            assert await asyncio.wait_for(reader.readexactly(5), SECONDS) == b"hello"

    run(scenario)


def test_a_cut_in_one_direction_lets_the_other_pass() -> None:
    received = asyncio.Queue[bytes]()

    async def listen(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(100):
            received.put_nowait(data)
        writer.close()

    async def scenario() -> None:
        async with world(two_regions(5, 5), listen) as here:
            _, writer = await here.dial()
            writer.write(b"one")
            assert await asyncio.wait_for(received.get(), SECONDS) == b"one"
            here.wan.set_link("b", "a", state="cut")
            writer.write(b"two")
            assert await asyncio.wait_for(received.get(), SECONDS) == b"two"

    run(scenario)


@pytest.mark.parametrize("direction", [("a", "b"), ("b", "a")])
def test_a_connection_dialled_during_a_cut_hangs_and_opens_after_it(direction: tuple[str, str]) -> None:
    async def scenario() -> None:
        async with world(two_regions(5, 5)) as here:
            here.wan.set_link(*direction, state="cut")
            reader, writer = await here.dial()
            writer.write(b"hello")
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(reader.read(1), 0.3)
            here.wan.set_link(*direction, state="open")
            assert await asyncio.wait_for(reader.readexactly(5), SECONDS) == b"hello"

    run(scenario)


def test_a_reset_ends_every_connection_although_macos_refuses_to_set_an_option(monkeypatch) -> None:
    def refuse(*_):
        raise OSError(errno.EINVAL, "Invalid argument")

    async def scenario() -> None:
        async with world(two_regions(5, 5)) as here:
            connections = [await here.dial(), await here.dial()]
            for streams in connections:
                await ping(streams)
            monkeypatch.setattr(socket.socket, "setsockopt", refuse)
            here.wan.set_link("b", "a", state="reset")
            for reader, _ in connections:
                assert await asyncio.wait_for(reader.read(1), SECONDS) == b""

    run(scenario)


def test_a_reset_ends_connections_and_refuses_new_ones_until_it_is_healed() -> None:
    async def scenario() -> None:
        async with world(two_regions(5, 5)) as here:
            reader, writer = await here.dial()
            await ping((reader, writer))
            here.wan.set_link("b", "a", state="reset")
            with pytest.raises(ConnectionResetError):
                await asyncio.wait_for(reader.read(1), SECONDS)
            reader, _ = await here.dial()
            with pytest.raises(ConnectionResetError):
                await asyncio.wait_for(reader.read(1), SECONDS)
            here.wan.set_link("b", "a", state="open")
            await ping(await here.dial())

    run(scenario)


def test_the_end_of_a_stream_arrives_behind_its_last_byte() -> None:
    async def scenario() -> None:
        async with world(two_regions(20, 20)) as here:
            reader, writer = await here.dial()
            writer.write(b"last words" * 1000)
            writer.write_eof()
            assert await asyncio.wait_for(reader.read(-1), SECONDS) == b"last words" * 1000

    run(scenario)


def test_a_connection_that_breaks_does_not_hold_up_the_others_on_its_link() -> None:
    """Its dialler resets it unnoticed, for nothing more is read of it, before the server's end of stream arrives."""
    here_is_steady = True

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if here_is_steady:
            await echo(reader, writer)
        else:
            writer.write_eof()

    async def scenario() -> None:
        nonlocal here_is_steady
        async with world(two_regions(5, 300), answer) as here:
            steady = await here.dial()
            await ping(steady)
            here_is_steady = False
            _, writer = await here.dial()
            writer.write(bytes(2 * WINDOW))
            await asyncio.sleep(0.1)
            reply = asyncio.create_task(ping(steady))  # arrives behind the end of stream, and nothing after it
            await asyncio.sleep(0.1)
            broken = writer.get_extra_info("socket")
            broken.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            writer.transport.abort()
            assert await reply < SECONDS, "nothing after it would wake the link"

    run(scenario)


def test_a_refused_connection_is_refused_a_round_trip_later() -> None:
    async def scenario() -> None:
        async with world(two_regions(20, 20)) as here:
            with unused() as place:
                at = await here.wan.listen("a", "b-replica-1", "postgres", Address(*place.getsockname()))
                begin = time.perf_counter()
                reader, _ = await asyncio.open_connection(at.host, at.port)
                with pytest.raises(ConnectionResetError):
                    await asyncio.wait_for(reader.read(1), SECONDS)
                assert time.perf_counter() - begin > 0.035

    run(scenario)


def test_a_zookeeper_leader_that_opens_its_port_late_is_dialled_again(monkeypatch: pytest.MonkeyPatch) -> None:
    for limit in ("PATIENCE", "ACCEPTING"):  # or a moment in which this process stands still would be too late
        monkeypatch.setattr(f"pghc.cluster.links.{limit}", SECONDS)

    async def scenario() -> None:
        async with world(two_regions(20, 20)) as here:
            place = unused()
            at = await here.wan.listen("a", "b-zookeeper", "peer", Address(*place.getsockname()))
            streams = await asyncio.open_connection(at.host, at.port)
            await asyncio.sleep(0.2)
            late = await asyncio.start_server(echo, sock=place)
            await ping(streams)
            late.close()

    run(scenario)


def test_a_receiver_that_does_not_read_stops_the_sender_within_the_window() -> None:
    async def deaf(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.transport.pause_reading()  # type: ignore[attr-defined]
        await asyncio.sleep(60)

    async def scenario() -> None:
        async with world(two_regions(5, 5), deaf) as here:
            _, writer = await here.dial()
            block, taken = b"x" * 65536, 0
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(2):
                    while taken < 16 * WINDOW:
                        writer.write(block)
                        await writer.drain()
                        taken += len(block)
            # The kernel's own buffers of the four sockets hold some megabytes, too.
            assert taken < 8 * WINDOW

    run(scenario)


def test_a_long_fat_link_carries_a_window_a_delay() -> None:
    async def scenario() -> None:
        async with world(two_regions(400, 400)) as here:
            streams = await here.dial()
            await ping(streams)
            size = 16 << 20
            seconds = await ping(streams, b"y" * size)
            assert size / seconds > 1 << 19  # bytes a second; 4 MiB in 400 ms would be 10 MB/s, and 64 kB 0.16 MB/s

    run(scenario)


@pytest.mark.parametrize(
    "change",
    [
        {"source": "a", "target": "a", "state": "cut"},
        {"source": "a", "target": "c", "state": "cut"},
        {"source": "a", "target": "b", "state": "slow"},
        {"source": "a", "target": "b", "delay_ms": -1},
        {"source": "a", "target": "b", "delay_ms": "4000"},
        {"source": "a", "target": "b", "delay_ms": float("nan")},
    ],
)
def test_a_change_that_makes_no_sense_is_refused(change: dict[str, object]) -> None:
    async def scenario() -> None:
        with pytest.raises(BadInput):
            Wan(two_regions()).set_link(**change)  # type: ignore[arg-type]

    run(scenario)
