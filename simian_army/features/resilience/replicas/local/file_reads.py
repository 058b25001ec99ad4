"""Notice that files are being read, with Linux's inotify.

One instance per file needs only two calls to libc, and none of the event parsing that the inotify packages provide.
"""

import ctypes
import errno
import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress

_IN_ACCESS = 1
_EVENT_BYTES = 16
"""The size of an event without a name, which only the events of a directory have."""


class FileReads:
    """The files that have been read since the watch began. The kernel does not report by which process."""

    def __init__(self, descriptors: dict[str, int]) -> None:
        self._unread = descriptors

    def was_read(self, file: str) -> bool:
        """Return whether a watched file has been read."""
        with suppress(BlockingIOError):  # there is no event
            while file in self._unread:
                event = os.read(self._unread[file], _EVENT_BYTES)
                mask = int.from_bytes(event[4:8], sys.byteorder)
                if mask & _IN_ACCESS:  # the kernel also reports a deletion
                    del self._unread[file]
        return file not in self._unread


@contextmanager
def watch_reads(files: Iterable[str]) -> Iterator[FileReads]:
    """Watch the files meanwhile.

    Raises:
        OSError: this system has no inotify, or its limits are exhausted.
    """
    if sys.platform != "linux":
        raise OSError(errno.ENOSYS, "only Linux has inotify")
    libc = ctypes.CDLL(None, use_errno=True)
    descriptors = {}
    with ExitStack() as opened:
        for file in set(files):
            descriptor = _checked(libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC))
            opened.callback(os.close, descriptor)
            _checked(libc.inotify_add_watch(descriptor, os.fsencode(file), _IN_ACCESS))
            descriptors[file] = descriptor
        yield FileReads(descriptors)


def _checked(returned: int) -> int:
    if returned < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"inotify: {os.strerror(number)}")
    return returned
