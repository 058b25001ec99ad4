"""Keep expired credentials from being held against a service.

A route rejects requests if its credentials have expired, but also if its session store is down. Only a fresh replica
can tell the two apart.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TypeVar

from simian_army.resilience.replica import NotTested
from simian_army.resilience.scenarios.bench import Bench, CredentialsRejected
from simian_army.resilience.session import LastingRejection

_Observed = TypeVar("_Observed")


def with_valid_credentials(bench: Bench, observe: Callable[[], Iterator[_Observed]]) -> Iterator[_Observed]:
    """Yield an experiment's observations. If its credentials expire, log in again and start over.

    Raises:
        NotTested: there is no login command, or the new credentials do not last either.
    """
    try:
        yield from _observe(bench, observe)
    except CredentialsRejected:
        if not bench.plan.options.login:
            raise
        yield from _observe_after_login(bench, observe)


def _observe_after_login(bench: Bench, observe: Callable[[], Iterator[_Observed]]) -> Iterator[_Observed]:
    bench.announce("logging in again to repeat the experiment, because the credentials have expired")
    bench.serve()  # an experiment that begins with a start cannot log in
    try:
        yield from _observe(bench, observe)
    except CredentialsRejected as error:
        raise NotTested(
            f"a new {bench.nouns.replica} rejected the credentials from --login in two attempts; they must outlast an "
            f"experiment, and work on every {bench.nouns.replica}"
        ) from error


def _observe(bench: Bench, observe: Callable[[], Iterator[_Observed]]) -> Iterator[_Observed]:
    """Yield the observations, with rejections only if a fresh replica accepts the same credentials.

    Raises:
        CredentialsRejected: it does not.
    """
    session = bench.session
    session.interrupts = not session.rejects_valid
    try:
        for observed in observe():
            _check_rejections(bench)
            yield observed
    except LastingRejection:
        _check_rejections(bench)
        # The check has replaced the replica, which must still get the full time to recover.
        session.rejects_valid = True
        yield from _observe(bench, observe)
    finally:
        session.interrupts = False


def _check_rejections(bench: Bench) -> None:
    if rejected := bench.session.take_rejected():
        bench.announce(f"checking whether a fresh {bench.nouns.replica} accepts the credentials")
        bench.session.headers = rejected.headers
        bench.serve(logs_in=False)
