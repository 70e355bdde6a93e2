"""The wide area network: a TCP proxy that gives each directed pair of regions its delay, and can cut it.

A `Wan` listens once for each service of another region that a region may dial. What passes such a listener crosses two
directed links, one with the dialler's bytes and one with the answers::

    dialler in us-east ──▶ listener: eu-west-primary as us-east sees it ──▶ eu-west-primary
                               link us-east → eu-west: 40 ms, open
                               link eu-west → us-east: 40 ms, open

What is modelled: opening a connection costs a round trip; bytes arrive in order, one delay after they were sent; a
receiver that does not read slows its sender down. A link that is *cut* is a black hole: nothing arrives, senders are
not told, new connections hang, and what was sent meanwhile arrives after healing, as TCP would retransmit it. A link
that is *reset* ends every connection between the two regions, for each needs both directions, and refuses new ones.
*Jitter* adds a random delay, and keeps the order within each connection: see `Jitter`.
"""

import asyncio
import heapq
import math
import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from itertools import count
from random import Random
from typing import Any, Literal, NamedTuple, cast, get_args
from weakref import WeakKeyDictionary

from pghc.errors import BadInput
from pghc.topology import Address, Pair, Topology

LinkState = Literal["open", "cut", "reset"]

#: Bytes of one connection and direction that may be under way: 4 MiB in 95 ms are 44 MB/s.
WINDOW = 4 << 20
#: A timer fires up to a millisecond late, for epoll counts in milliseconds; half of one ahead centres the error.
AHEAD = 0.0005
#: How long a connection may take to open, in seconds, before its dialler is told that it failed.
OPENING = 30.0
#: How long its server may take to accept it: nothing is far there, but a pod may be gone without a word.
ACCEPTING = 5.0
#: For how long to dial a ZooKeeper leader that refuses followers, and how often, in seconds. A follower dials the one
#: that it voted for a little before that opens its port, and again when refused. Through a proxy, which accepts before
#: it dials, it would see a connection that breaks instead and vote again, while the leader waits `initLimit` in vain.
PATIENCE = 1.0
DIAL_AGAIN = 0.02
MAX_DELAY_MS = 60_000


@dataclass(frozen=True)
class LinkStatus:
    """One directed link: its delay now and the topology's in milliseconds, its state, and its jitter."""

    source: str
    target: str
    delay_ms: float
    nominal_ms: float
    state: LinkState
    jitter_ms: float = 0
    seed: int = 0

    @property
    def is_impaired(self) -> bool:
        """Whether data may take longer than the topology says."""
        return self.state != "open" or self.delay_ms + self.jitter_ms > self.nominal_ms


class Wan:
    """The links of a topology and the listeners of their proxies. Lives in a running asyncio loop.

    ``rewrite_elections``: ZooKeeper servers tell each other the address at which they accept election messages. Where
    that is a loopback address it leads past the proxy, and is replaced by that of the proxy; where it is a name that
    each region resolves to its own gateway, nothing needs replacing.
    """

    def __init__(self, topology: Topology, *, rewrite_elections: bool = True) -> None:
        self.topology = topology
        self._rewrite_elections = rewrite_elections
        self._links = {pair: _DelayLine(topology.delay_ms(*pair)) for pair in topology.pairs}
        self._addresses: dict[tuple[str, str, str], Address] = {}
        self._servers: list[asyncio.Server] = []
        self._connections: set[_ProxiedConnection] = set()

    async def listen(
        self, source: str, node: str, service: str, upstream: Address, *, host: str = "127.0.0.1", port: int = 0
    ) -> Address:
        """Accept what region ``source`` sends to a service ("postgres", "election", ...) of another region's node.

        Connections go on to ``upstream``. Port 0: any free one. Returns the address to dial. Raises `OSError`.
        """
        target = self.topology.node(node).region

        def accept() -> _ProxySocket:
            connection = _ProxiedConnection(
                self._links[source, target], self._links[target, source], upstream, self._connections
            )
            if service == "peer":
                connection.patience = PATIENCE
            if service == "election" and self._rewrite_elections:
                dial_back = self.address(target, self.topology.region(source).zookeeper, service)
                connection.forth.rewrite = ElectionHandshake(dial_back)
            return connection.dialler

        server = await asyncio.get_running_loop().create_server(accept, host, port, backlog=512)
        self._servers.append(server)
        address = Address(host, server.sockets[0].getsockname()[1])
        self._addresses[source, node, service] = address
        return address

    def address(self, source: str, node: str, service: str) -> Address:
        """Where region ``source`` dials a service of another region's node."""
        return self._addresses[source, node, service]

    def set_link(
        self,
        source: str,
        target: str,
        *,
        delay_ms: float | None = None,
        state: LinkState | None = None,
        jitter_ms: float | None = None,
        seed: int = 0,
    ) -> None:
        """Change a directed link while it carries traffic. What is not given stays. Raises `BadInput`.

        ``seed`` belongs to ``jitter_ms``.
        """
        link = self._link(source, target)
        if delay_ms is not None:
            check_delay(delay_ms)
        if state is not None and state not in get_args(LinkState):
            raise BadInput(f"a link is {', '.join(get_args(LinkState))}; not {state!r}")
        if jitter_ms is not None:
            check_jitter(jitter_ms, seed)
            link.jitter = Jitter(jitter_ms, seed, f"{source} {target}")
        link.change(link.delay_ms if delay_ms is None else delay_ms, state or link.state)
        if state == "reset":
            for connection in [c for c in self._connections if link in (c.forth.link, c.back.link)]:
                connection.abort()

    def heal_links(self) -> None:
        """Open all links, and give them the topology's delays without jitter."""
        for link in self._links.values():
            link.jitter = Jitter()
            link.change(link.nominal_ms, "open")

    def links(self) -> list[LinkStatus]:
        """The state of every directed link."""
        return [
            LinkStatus(*pair, link.delay_ms, link.nominal_ms, link.state, link.jitter.most_ms, link.jitter.seed)
            for pair, link in self._links.items()
        ]

    def close(self) -> None:
        """End every listener and connection."""
        for server in self._servers:
            server.close()
        for connection in list(self._connections):
            connection.abort()

    def _link(self, source: str, target: str) -> _DelayLine:
        pair: Pair = self.topology.region(source).name, self.topology.region(target).name
        if source == target:
            raise BadInput(f"a link joins two regions; {source} was named twice")
        return self._links[pair]


def link_change(delay_ms: float | None, state: LinkState | None, jitter_ms: float | None, seed: int) -> dict[str, Any]:
    """Those arguments of `Wan.set_link` that change something, for a request to the process that has the `Wan`."""
    change = {"delay_ms": delay_ms, "state": state}
    if jitter_ms is not None:
        change |= {"jitter_ms": jitter_ms, "seed": seed}
    return {name: value for name, value in change.items() if value is not None}


def check_delay(delay_ms: object) -> None:
    """Raise `BadInput` unless a link can have this delay."""
    if not isinstance(delay_ms, int | float):
        raise BadInput(f"a delay must be a number, not {delay_ms!r}", "Give it in milliseconds, such as 4000.")
    if not 0 <= delay_ms <= MAX_DELAY_MS:
        raise BadInput(f"a delay must be from 0 to {MAX_DELAY_MS} ms, not {delay_ms!r}")


def check_jitter(jitter_ms: object, seed: object) -> None:
    """Raise `BadInput` unless a link can have this jitter."""
    if not isinstance(jitter_ms, int | float) or not 0 <= jitter_ms <= MAX_DELAY_MS:
        what = f"jitter must be a number from 0 to {MAX_DELAY_MS}, not {jitter_ms!r}"
        raise BadInput(what, "Give the longest extra delay in milliseconds, such as 100.")
    if not isinstance(seed, int):
        raise BadInput(f"a seed must be an integer, not {seed!r}", "Give one such as seed=7.")


class Jitter:
    """The extra delays of one link. Each is uniform from 0 to ``most_ms``, and none overtakes one of its connection.

    With independent draws, a chunk would have to wait for the one before it, so its delay would depend on the traffic.
    A chunk therefore draws only if the extra delay of its predecessor has run out. Otherwise the rest of that delay is
    uniform from 0 to ``most_ms`` minus the time between the two, and the chunk stretches it to the full range.
    """

    def __init__(self, most_ms: float = 0, seed: int = 0, link: str = "") -> None:
        self.most_ms, self.seed = most_ms, seed
        self._random = Random(f"{seed} {link}")  # noqa: S311 (no secret)
        self._previous: WeakKeyDictionary[object, tuple[float, float]] = WeakKeyDictionary()

    def extra_ms(self, connection: object, now_ms: float) -> float:
        """The extra delay of the chunk that ``connection`` sends now."""
        if not self.most_ms:
            return 0.0
        sent_ms, extra = self._previous.get(connection, (-math.inf, 0.0))
        gap = now_ms - sent_ms
        share = self._random.random() if extra <= gap else min((extra - gap) / (self.most_ms - gap), 1)
        self._previous[connection] = now_ms, share * self.most_ms
        return share * self.most_ms


class _LinkSignal(Enum):
    """What a link carries beside bytes."""

    CONNECT = "open a connection to the server"
    CONNECTED = "it is open"
    END = "no more bytes from here"
    ABORT = "the connection is broken"


class _Chunk(NamedTuple):
    """What a link carries. Of two that are due at the same time, the one with the lower number arrives first."""

    due: float
    number: int
    pipe: _Pipe
    item: bytes | _LinkSignal


class _DelayLine:
    """One direction between two regions: a delay line that all connections of the pair share."""

    def __init__(self, nominal_ms: float) -> None:
        self.nominal_ms = self.delay_ms = nominal_ms
        self.state: LinkState = "open"
        self.jitter = Jitter()
        self._loop = asyncio.get_running_loop()
        self._under_way: list[_Chunk] = []  # a heap
        self._numbers = count()
        self._last_due = 0.0  # without jitter
        self._timer: asyncio.TimerHandle | None = None

    def send(self, pipe: _Pipe, item: bytes | _LinkSignal) -> None:
        if self.delay_ms == self.jitter.most_ms == 0 and self.state == "open" and not self._under_way:
            pipe.deliver(item)
            return
        now = self._loop.time()
        # Nothing overtakes when the delay or the jitter shrinks
        self._last_due = max(self._last_due, now + self.delay_ms / 1000)
        pipe.last_due = max(pipe.last_due, self._last_due + self.jitter.extra_ms(pipe, 1000 * now) / 1000)
        chunk = _Chunk(pipe.last_due, next(self._numbers), pipe, item)
        heapq.heappush(self._under_way, chunk)
        if self._under_way[0] is chunk:
            self._set_timer()

    def change(self, delay_ms: float, state: LinkState) -> None:
        if self.state != "open" and state == "open":  # what was held sets out now
            earliest = self._loop.time() + delay_ms / 1000
            self._under_way = sorted(chunk._replace(due=max(chunk.due, earliest)) for chunk in self._under_way)
            if self._under_way:
                self._last_due = max(self._last_due, earliest)
        self.delay_ms, self.state = delay_ms, state
        self._set_timer()

    def _set_timer(self) -> None:
        """Replace the timer by one for the next delivery, if the link is open."""
        if self._timer:
            self._timer.cancel()
        if self.state == "open" and self._under_way:
            self._timer = self._loop.call_at(self._under_way[0].due - AHEAD, self._deliver_due)

    def _deliver_due(self) -> None:
        horizon = self._loop.time() + AHEAD
        try:
            while self._under_way and self._under_way[0].due <= horizon:
                chunk = heapq.heappop(self._under_way)
                chunk.pipe.deliver(chunk.item)
        finally:  # one connection's trouble must not hold up the others
            self._set_timer()


class _Pipe:
    """One direction of one connection: from the socket ``source`` over a link to the socket ``sink``."""

    def __init__(
        self, link: _DelayLine, source: _ProxySocket, sink: _ProxySocket, on_mark: Callable[[_LinkSignal], None]
    ) -> None:
        self.link, self._source, self._sink, self._on_mark = link, source, sink, on_mark
        self._under_way = 0
        self.last_due = 0.0
        self.blocked = False  # the receiver does not read
        self.rewrite: Callable[[bytes], bytes] | None = None

    def send(self, item: bytes | _LinkSignal) -> None:
        if isinstance(item, bytes):
            if self.rewrite and not (item := self.rewrite(item)):
                return
            self._under_way += len(item)
            self.throttle()
        self.link.send(self, item)

    def deliver(self, item: bytes | _LinkSignal) -> None:
        if isinstance(item, bytes):
            self._under_way -= len(item)
            self._sink.write(item)
            self.throttle()
        else:
            self._on_mark(item)

    def throttle(self) -> None:
        """Read on only while the window has room and the receiver takes what arrives, so that memory is bounded."""
        if self.blocked or self._under_way >= WINDOW:
            self._source.read(False)
        elif self._under_way <= WINDOW // 2:
            self._source.read(True)


class _ProxySocket(asyncio.Protocol):
    """One of the two sockets of a proxied connection."""

    out: _Pipe  # for received bytes
    into: _Pipe  # that of the bytes to write

    def __init__(self, connection: _ProxiedConnection) -> None:
        self._connection = connection
        self._transport: asyncio.Transport | None = None
        self._reading = True
        self.closed = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=WINDOW // 8)
        self._connection.on_connected(self)

    def data_received(self, data: bytes) -> None:
        self._connection.send(self, data)

    def eof_received(self) -> bool:
        self._connection.send(self, _LinkSignal.END)
        return True  # the other direction continues

    def connection_lost(self, error: Exception | None) -> None:
        self.closed = True
        self._connection.on_closed(self, error)

    def pause_writing(self) -> None:
        self.into.blocked = True
        self.into.throttle()

    def resume_writing(self) -> None:
        self.into.blocked = False
        self.into.throttle()

    def write(self, data: bytes) -> None:
        if self._transport and not self._transport.is_closing():
            self._transport.write(data)

    def end(self) -> None:
        """Close the socket for writing only."""
        if self._transport and not self._transport.is_closing():
            with suppress(OSError):  # reset by its peer meanwhile, of which we hear next
                self._transport.write_eof()

    def read(self, wanted: bool) -> None:
        """Resume or pause reading from the socket."""
        if wanted is not self._reading and self._transport and not self._transport.is_closing():
            self._reading = wanted
            (self._transport.resume_reading if wanted else self._transport.pause_reading)()

    def close(self) -> None:
        """Close when all is written."""
        if self._transport:
            self._transport.close()

    def abort(self) -> None:
        """Close at once, with RST, as a broken or refused connection does."""
        self.closed = True
        if self._transport and not self._transport.is_closing():
            sock = self._transport.get_extra_info("socket")
            with suppress(OSError):  # macOS refuses it once both directions are closed
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self._transport.abort()


class _ProxiedConnection:
    """A connection dialled in one region to a server of another."""

    def __init__(
        self, there: _DelayLine, back: _DelayLine, upstream: Address, register: set[_ProxiedConnection]
    ) -> None:
        self.dialler, self.server = _ProxySocket(self), _ProxySocket(self)
        self.forth = _Pipe(there, self.dialler, self.server, self._at_server)
        self.back = _Pipe(back, self.server, self.dialler, self._at_dialler)
        self.dialler.out = self.server.into = self.forth
        self.server.out = self.dialler.into = self.back
        self.patience = 0.0  # seconds to dial a server that refuses
        self._upstream = upstream
        self._register = register
        self._early: list[bytes | _LinkSignal] | None = []  # what the dialler sent before the connection was open
        self._ended = 0  # directions at their end
        self._dial: asyncio.Task[None] | None = None
        self._opening: asyncio.TimerHandle | None = None

    def on_connected(self, end: _ProxySocket) -> None:
        """Handle a socket that has just connected. The dialler's socket sends CONNECT over the link."""
        if end is self.server:
            if self.dialler.closed:
                end.abort()
            return
        if "reset" in (self.forth.link.state, self.back.link.state):
            end.abort()
            return
        self._register.add(self)
        self._opening = asyncio.get_running_loop().call_later(OPENING, self.abort)
        self.forth.send(_LinkSignal.CONNECT)

    def send(self, end: _ProxySocket, item: bytes | _LinkSignal) -> None:
        if end is self.dialler and self._early is not None:
            # The dialler's kernel believes that it is connected; really its bytes wait for the answer to CONNECT.
            if item is _LinkSignal.END and not self._early:
                self.abort()  # it gave up
                return
            self._early.append(item)
            if sum(len(early) for early in self._early if isinstance(early, bytes)) >= WINDOW:
                end.read(False)
        else:
            end.out.send(item)

    def on_closed(self, end: _ProxySocket, error: Exception | None) -> None:
        """Handle a socket that has closed. After an error, ABORT goes to the other end."""
        if error:  # otherwise it was closed here
            end.out.send(_LinkSignal.ABORT)
        if self.dialler.closed and (self.server.closed or self._early is not None):
            self._forget()

    def abort(self) -> None:
        self.dialler.abort()
        self.server.abort()
        self._forget()

    def _forget(self) -> None:
        """Remove this connection from the set of open ones, and cancel its connect timeout."""
        self._register.discard(self)
        if self._opening:
            self._opening.cancel()

    def _at_server(self, mark: _LinkSignal) -> None:
        """Handle a signal that reaches the server's end by connecting, passing on EOF, or aborting."""
        if mark is _LinkSignal.CONNECT:
            if not self.dialler.closed:
                self._dial = asyncio.create_task(self._dial_server())
        elif mark is _LinkSignal.END:
            self._end(self.server)
        else:
            self.server.abort()

    def _at_dialler(self, mark: _LinkSignal) -> None:
        """Handle a signal that reaches the client's end by starting to forward data, passing on EOF, or aborting."""
        if mark is _LinkSignal.CONNECTED:
            early, self._early = self._early or [], None
            if self._opening:
                self._opening.cancel()
            self.dialler.read(True)
            for item in early:
                self.forth.send(item)
        elif mark is _LinkSignal.END:
            self._end(self.dialler)
        else:
            self.dialler.abort()

    async def _dial_server(self) -> None:
        loop = asyncio.get_running_loop()
        until = loop.time() + self.patience
        try:
            async with asyncio.timeout(ACCEPTING):
                while True:
                    try:
                        await loop.create_connection(lambda: self.server, self._upstream.host, self._upstream.port)
                        break
                    except ConnectionRefusedError:
                        if loop.time() >= until or self.dialler.closed:
                            raise
                    await asyncio.sleep(DIAL_AGAIN)
        except OSError, TimeoutError:
            self.server.closed = True
            self.back.send(_LinkSignal.ABORT)
        else:
            self.back.send(_LinkSignal.CONNECTED)

    def _end(self, receiver: _ProxySocket) -> None:
        """Pass EOF to ``receiver``, and close both sockets once both directions have ended."""
        receiver.end()
        self._ended += 1
        if self._ended == 2:
            self.dialler.close()
            self.server.close()


class ElectionHandshake:
    """Puts ``address`` in the place of a ZooKeeper server's own in what it sends first on an election connection.

    The first message is: protocol version (int64, negative), server id (int64), length (int32), and so many bytes of
    "host:port"; several addresses are joined by "|". Everything after it passes unchanged, and so does anything that is
    not such a message.
    """

    HEAD = struct.Struct(">qqi")
    VERSIONS = (-65536, -65535)
    LONGEST = 2048

    def __init__(self, address: Address) -> None:
        self._address = str(address).encode()
        self._begin: bytes | None = b""

    def __call__(self, data: bytes) -> bytes:
        if self._begin is None:
            return data
        self._begin += data
        replaced = self._replace_address(self._begin)
        if replaced is None:
            return b""
        self._begin = None
        return replaced

    def _replace_address(self, begin: bytes) -> bytes | None:
        """The bytes to pass on; None: what the stream begins with is not known yet."""
        version = begin[:8]
        if not any(struct.pack(">q", known).startswith(version) for known in self.VERSIONS):
            return begin
        if len(begin) < self.HEAD.size:
            return None
        number, server_id, length = self.HEAD.unpack_from(begin)
        if not 0 < length <= self.LONGEST:
            return begin
        end = self.HEAD.size + length
        if len(begin) < end:
            return None
        return self.HEAD.pack(number, server_id, len(self._address)) + self._address + begin[end:]
