"""Mock Kubernetes, AWS and toxiproxy servers that listen on 127.0.0.1, for the demo and for tests."""

from abc import ABC, abstractmethod
from types import TracebackType
from typing import Self

from simian_army.core.util.values import Value


class EmbeddedServer(ABC):
    """An in-process server, controlled with ``start()`` and ``stop()``."""

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.stop()

    @abstractmethod
    def start(self) -> None:
        """Start listening."""

    @abstractmethod
    def stop(self) -> None:
        """Stop all threads and close all sockets."""


class Write(Value):
    """A write request that the server has handled."""

    method: str
    path: str
    code: int
    user_agent: str
