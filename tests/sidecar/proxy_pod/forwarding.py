"""The forwarder of a proxy pod, in a thread of this process."""

import asyncio
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from simian_army.sidecar.proxy_pod.forwarder import forward
from simian_army.sidecar.proxy_pod.messages import ProxiedPort, forwarded_ports
from simian_army.sidecar.proxy_pod.upstreams import Upstreams
from tools.cluster.process import free_port


@contextmanager
def forwarding(
    ports: Sequence[ProxiedPort],
    upstreams: Upstreams,
    first_port: int = 0,
    client_seen: Path = Path("/nonexistent/client-seen"),
) -> Iterator[int]:
    """Forward connections to the ports. The value is where the forwarder listens for the first of them."""
    first_port = first_port or free_port()
    listens = threading.Event()
    loops = list[tuple[asyncio.AbstractEventLoop, asyncio.Task[None]]]()

    async def run() -> None:
        task = asyncio.create_task(forward(ports, upstreams, first_port, client_seen))
        loops.append((asyncio.get_running_loop(), task))
        await asyncio.sleep(0)  # it listens before it waits for the first time
        listens.set()
        with suppress(asyncio.CancelledError):
            await task

    thread = threading.Thread(target=asyncio.run, args=[run()])
    thread.start()
    listens.wait()
    try:
        yield int(forwarded_ports(ports, first_port)[0].upstream.rpartition(":")[2])
    finally:
        ((loop, task),) = loops
        loop.call_soon_threadsafe(task.cancel)
        thread.join()
