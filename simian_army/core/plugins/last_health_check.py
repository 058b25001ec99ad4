"""Let a slow injection repeat the engine's health check just before it affects clients."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_check: ContextVar[Callable[[], None] | None] = ContextVar("last_check", default=None)


@contextmanager
def providing_last_check(check: Callable[[], None]) -> Iterator[None]:
    """Make ``run_last_check`` call this function, during this thread's injection."""
    token = _check.set(check)
    try:
        yield
    finally:
        _check.reset(token)


def run_last_check() -> None:
    """Check that the system is still healthy.

    Raises:
        Refused: it is not, or the run was stopped.
    """
    if check := _check.get():
        check()
