"""A small HTTP server that calls a store over real sockets, and has the bugs that a test chooses."""

import asyncio
import math
from contextlib import closing, suppress
from dataclasses import dataclass

HOST = "127.0.0.1"
NEVER = math.inf


@dataclass(frozen=True)
class App:
    """How the application behaves; by default it is sound."""

    listens_after: float = 1
    warm_after: float = 0
    status: object = lambda _number: 200  # of its nth response, when nothing else is wrong
    authorize: object = lambda _head: 0  # the status with which it rejects a request, if it does
    speaks_http: bool = True
    missing: tuple = ()  # the paths that it does not serve
    uses_store: tuple = ("/products", "/slow")
    slow: float = 2
    workers: int = 1000
    late_workers: int = 0  # one more starts whenever the server falls idle after all workers were busy
    sheds_load_above: float = NEVER  # requests in flight
    failure_status: int = 503
    body_has_length: bool = True

    listens_after_sigterm: float = 5
    draining_status: int = 200
    finishes_requests: bool = True
    closes_pool_first: bool = False
    stalls_after_sigterm: float = 0  # seconds for each reply, as on a busy machine
    announces_close: bool = True
    exits_after: float = 0  # once it has stopped listening, and finished its requests

    connects_at_start: str = ""  # or "exits", "waits" or "gives up", if it cannot
    timeout: float = 2
    limits_connecting: bool = True
    pool_size: int = 1000
    opens_at_start: int = 0  # connections
    fills_pool_for: float = 0  # seconds after it listens, in the background
    leaks_timed_out: bool = False
    exits_after_timeout: float = NEVER  # seconds after the first one
    validates_after: float = NEVER  # of idleness; the validation has a timeout of 1 s
    reconnects: bool = True
    drops_timed_out: bool = True
    has_fallback: bool = False
    exits_after_failures: float = NEVER
    readiness_uses_store: bool = False
    readiness_ignores_errors: bool = False
    readiness_reconnects: bool = True
    liveness_uses_store: bool = False

    store_speaks_http: bool = False
    http_call: bytes = b"GET / HTTP/1.1\r\n\r\n"
    retries: tuple = ()  # the pause before each one
    on_503: str = ""  # or "exits" or "gives up"

    commands: object = lambda _path: b"ping"  # what it sends to a store that does not speak HTTP
    on_read_only: str = "closes"  # the connection; or "keeps", "ignores", "buries", "abandons" or "exits"
    lifetime: float = NEVER  # of a connection
    idle_timeout: float = NEVER  # of a connection that was kept although it is read-only
    slow_rejection: int = 0  # the number of the rejection with which replies are slow for half a second


class Process:
    """One run of the application. ``exit`` is a future with its exit code."""

    def __init__(self, app, port, store_port):
        self.app = app
        self.port = port
        self.store_port = store_port
        self.loop = asyncio.get_running_loop()
        self.exit = self.loop.create_future()
        self.workers = asyncio.Semaphore(app.workers)
        self.late_workers = app.late_workers
        self.was_saturated = False
        self.server = None
        self.tasks = set()
        self.writers = set()
        self.rejections = 0
        self.slow_until = -NEVER
        self.pool = []
        self.began = self.last_call = self.loop.time()
        self.responses = self.busy = self.failures = self.refusals = 0
        self.received = []
        self.is_terminating = self.is_broken = self.has_failed = False
        self.slots = asyncio.Semaphore(app.pool_size)
        self._spawn(self._start())

    def terminate(self):
        self.is_terminating = True
        self._spawn(self._shut_down())

    def end(self, code):
        if not self.exit.done():
            self.exit.set_result(code)
        if self.server:
            self.server.close()
        for each in self.tasks:
            each.cancel()
        for writer in self.writers:
            writer.close()

    @property
    def is_listening(self):
        return bool(self.server and self.server.is_serving())

    async def respond(self, path):
        """Return the status for a path."""
        app = self.app
        async with self.workers:
            probes = {"/ready": app.readiness_uses_store, "/alive": app.liveness_uses_store}
            if path in app.missing:
                return 404
            if path in probes:
                is_down = probes[path] and not await self._call_store()
                if path == "/ready":
                    is_down &= not app.readiness_ignores_errors
                    is_down |= self.has_failed and not app.readiness_reconnects
                return 503 if is_down else app.draining_status if self.is_terminating else 200
            if self.busy > app.sheds_load_above:
                return 503
            await asyncio.sleep(app.slow if path == "/slow" else 0.01)
            is_cold = self.loop.time() < self.began + app.warm_after
            if is_cold or (path in app.uses_store and not await self._call_store(path) and not app.has_fallback):
                return app.failure_status
            if app.closes_pool_first and self.is_terminating:
                return 500
            self.responses += 1
            return app.draining_status if self.is_terminating else app.status(self.responses)

    def _finish_request(self):
        self.busy -= 1
        self.was_saturated |= self.workers.locked()
        if self.was_saturated and self.late_workers and not self.busy:
            self.was_saturated = False
            self.late_workers -= 1
            self.workers.release()

    def _spawn(self, coroutine):
        self.tasks.add(task := self.loop.create_task(coroutine))
        task.add_done_callback(self.tasks.discard)

    async def _start(self):
        while self.app.connects_at_start and not await self._call_store():
            if self.app.connects_at_start == "exits":
                return self.end(1)
            if self.app.connects_at_start == "gives up":
                self.is_broken = True
                break
            await asyncio.sleep(1)
        await asyncio.gather(*(self._call_store() for _ in range(self.app.opens_at_start)))
        await asyncio.sleep(self.app.listens_after)
        self.server = await asyncio.start_server(self._accept, HOST, self.port)
        return await self._fill_pool()

    async def _fill_pool(self):
        end = self.loop.time() + self.app.fills_pool_for
        while self.loop.time() < end and (connection := await self._connect(None)):
            reader, writer = connection
            self.writers.add(writer)
            for _ in range(10):  # the messages of a login
                writer.write(b"*1\r\n$4\r\nPING\r\n")
                await reader.read(1000)
                await asyncio.sleep(0.02)
            self.pool.append(connection)

    async def _shut_down(self):
        await asyncio.sleep(self.app.listens_after_sigterm)
        self.server.close()
        while self.busy and self.app.finishes_requests:  # noqa: ASYNC110 - time is virtual
            await asyncio.sleep(0.013)
        await asyncio.sleep(self.app.exits_after)
        self.end(0)

    def _accept(self, reader, writer):
        self.writers.add(writer)  # the task may be cancelled before it starts
        self._spawn(self._serve(reader, writer))

    async def _serve(self, reader, writer):
        with closing(writer), suppress(OSError, EOFError):
            while self.app.speaks_http:
                head = (await reader.readuntil(b"\r\n\r\n")).decode()
                path = head.split()[1]
                self.received.append(path)
                self.busy += 1
                try:
                    if not self.app.body_has_length:
                        writer.write(b"HTTP/1.0 200 OK\r\n\r\nfirst half")
                        await self.respond(path)
                        writer.write(b"second half")
                        break
                    status = self.app.authorize(head) or await self.respond(path)
                finally:
                    self._finish_request()
                closes = self.app.announces_close and not self.is_listening
                ending = "Connection: close\r\n" if closes else ""
                ending += "Location: /login?token=secret\r\n" if status == 302 else ""
                writer.write(f"HTTP/1.1 {status} -\r\nContent-Length: 0\r\n{ending}\r\n".encode())
                if closes:
                    break
        self.writers.discard(writer)

    async def _call_store(self, path=""):
        if not self.store_port:
            return True
        needs_validation = self.loop.time() - self.last_call > self.app.validates_after
        self.last_call = self.loop.time()
        if not self.is_broken and await self._ping_with_retries(path, 1 if needs_validation else self.app.timeout):
            self.failures = 0
            return True
        self.failures = self.failures + 1
        self.is_broken = self.is_broken or not self.app.reconnects
        self.has_failed = True
        if self.failures >= self.app.exits_after_failures:
            self.end(1)
        return False

    async def _ping_with_retries(self, path, limit):
        for pause in self.app.retries:
            if await self._ping(path, limit):
                return True
            await asyncio.sleep(pause)
        return await self._ping(path, limit)

    async def _ping(self, path, timeout):  # noqa: ASYNC109 - the subject of the tests
        limit = None if timeout == NEVER else timeout
        try:
            async with asyncio.timeout(limit):
                await self.slots.acquire()
        except TimeoutError:
            return False
        frees_slot = True
        try:
            idle = self.pool.pop() if self.pool else None
            if not (connection := idle or await self._connect(limit)):
                return False
            return await self._query(connection, path, limit)
        except TimeoutError:
            frees_slot = not self.app.leaks_timed_out
            if self.app.exits_after_timeout != NEVER:
                self.loop.call_later(self.app.exits_after_timeout, self.end, 1)
            return False
        finally:
            if frees_slot:
                self.slots.release()

    async def _connect(self, limit):
        try:
            async with asyncio.timeout(limit if self.app.limits_connecting else None):
                while True:
                    with suppress(TimeoutError):  # the kernel would retransmit, but in real time
                        async with asyncio.timeout(1.01):
                            return await asyncio.open_connection(HOST, self.store_port)
        except OSError as error:
            self.refusals += not isinstance(error, TimeoutError)
            return None

    async def _query(self, connection, path, limit):
        reader, writer = connection
        if writer not in self.writers and self.app.lifetime != NEVER:
            self.loop.call_later(self.app.lifetime, writer.close)
        self.writers.add(writer)
        writer.write(self.app.http_call if self.app.store_speaks_http else self.app.commands(path))
        reply = b""
        is_usable = False
        try:
            async with asyncio.timeout(limit):
                reply = await reader.read(1000)
                if self.is_terminating and self.app.stalls_after_sigterm:
                    await asyncio.sleep(self.app.stalls_after_sigterm)
                is_usable = self._accepts(reply)
            await self._slow_down(reply)
        except TimeoutError:
            is_usable = not self.app.drops_timed_out
            raise
        except OSError:
            pass
        finally:
            is_rejected = b"-READONLY" in reply
            if is_rejected:
                self._handle_read_only(connection)
            elif is_usable:
                self.pool.append(connection)
            else:
                writer.close()
        return self.app.on_read_only == "ignores" if is_rejected else is_usable

    def _handle_read_only(self, connection):
        _, writer = connection
        match self.app.on_read_only:
            case "closes":
                writer.close()
            case "keeps" | "ignores":
                self.pool.append(connection)
                if self.app.idle_timeout != NEVER:
                    self.loop.call_later(self.app.idle_timeout, self._close_if_idle, writer, self.rejections)
            case "buries":  # under a free slot, so that only concurrent requests reach it again
                self.pool = [connection, *self.pool, None]
            case "exits":
                self.end(1)

    async def _slow_down(self, reply):
        if b"-READONLY" in reply:
            self.rejections += 1
            if self.rejections == self.app.slow_rejection:
                self.slow_until = self.loop.time() + 0.5
        if self.loop.time() < self.slow_until:
            await asyncio.sleep(0.5)

    def _close_if_idle(self, writer, rejections_at_last_use):
        if self.rejections == rejections_at_last_use:
            self.pool = [connection for connection in self.pool if writer not in connection]
            writer.close()

    def _accepts(self, reply):
        if not reply.startswith(b"HTTP/1.1 503"):
            return bool(reply)
        self.is_broken = self.app.on_503 == "gives up"
        if self.app.on_503 == "exits":
            self.end(1)
        return False
