"""A leader that is suspended, as if by SIGSTOP, during an injection. ``test_two_agents.py`` runs it as a process.

``python -m tests.stories.paused_agent CONFIG MONKEY`` runs the monkey once, pauses before it sends the change, and
prints the result after it is resumed.
"""

import os
import signal
import sys
from pathlib import Path
from typing import Any

from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.platforms.toxiproxy.client import ToxiproxyClient
from tests.stories.shop import run_monkey


def pause_before(owner: type, method: str) -> None:
    """Stop this process at the next call of a method; once continued, it makes the call."""
    call = getattr(owner, method)

    def pause_and_call(*args: Any, **options: Any) -> Any:
        setattr(owner, method, call)
        os.kill(os.getpid(), signal.SIGSTOP)
        return call(*args, **options)

    setattr(owner, method, pause_and_call)


def main(config: str, monkey: str) -> None:
    """Lead, and let the monkey run."""
    with open_context(read_config(Path(config))) as context, build_app(context) as app:
        context.lease.acquire()
        app.fault_holder.start()
        if monkey == "links":
            pause_before(ToxiproxyClient, "post")
        else:
            cordon: Any = app.kinds["node-cordon"]
            pause_before(type(cordon.port), "patch")
        outcome = run_monkey(app, monkey)
        print(f"{len(outcome.taken)} injected, lease left for {context.lease.seconds_left()} s", flush=True)
        app.fault_holder.stop(10)


if __name__ == "__main__":
    main(*sys.argv[1:])
