"""Produce the bytes of each request. Every request passes through here, so no write escapes the count."""

from __future__ import annotations  # noqa: TID251

import binascii
import itertools

from simian_army.features.resilience.harness.messages import Headers, Spec, Writes


class Outgoing:
    """The routes' requests, and the number of ``writes`` among those that were handed out.

    ``is_exhausted`` is True once a write has been withheld because it would have exceeded ``max_writes``.
    """

    def __init__(self, spec: Spec) -> None:
        self.writes = 0
        self.max_writes = 0
        self.is_exhausted = False
        self.is_closed = False
        self._headers: Headers = ()
        self.load(spec)

    def load(self, spec: Spec) -> None:
        """Take the requests from this configuration. The count of writes continues."""
        self._spec = spec
        self._templates = [
            _with_headers(head, self._headers).encode() + binascii.a2b_base64(body)
            for head, body in itertools.zip_longest(spec.requests, spec.bodies, fillvalue="")
        ]

    def set_headers(self, headers: Headers) -> None:
        """Add any headers to all further requests, in place of those with the same name."""
        if headers:
            self._headers = headers
            self.load(self._spec)

    def take(self, route: int) -> bytes | None:
        """Return a route's next request, or None if it is a write that may not be sent."""
        if route in self._spec.writes:
            if self.is_closed:
                return None
            if self.writes >= self.max_writes:
                self.is_exhausted = True
                return None
            self.writes += 1
        return with_uuid(self._templates[route])

    def allow(self, writes: int) -> None:
        """Set ``max_writes``, unless it is already set or the writes have ended."""
        if not (self.max_writes or self.is_closed):
            self.max_writes = writes

    def count(self, *, is_idle: bool) -> Writes:
        """Return the writes so far. ``is_idle`` means that no request will start during this step."""
        has_ended = is_idle or self.is_closed or self.is_exhausted
        # A restarted sidecar has no allowance, and does not know how many writes it had sent.
        return Writes(self.writes, has_ended and bool(self.max_writes), self.is_exhausted)

    def close(self) -> None:
        """Withhold all further writes, which makes their count final."""
        self.is_closed = True


def with_uuid(template: bytes) -> bytes:
    """Replace every ``{{uuid}}`` with the same new UUID."""
    if b"{{uuid}}" not in template:
        return template
    import uuid

    return template.replace(b"{{uuid}}", str(uuid.uuid4()).encode())


def _with_headers(head: str, headers: Headers) -> str:
    if not headers:
        return head
    names = {name.lower() for name, _ in headers}
    request_line, *lines = head.removesuffix("\r\n\r\n").split("\r\n")
    kept = [line for line in lines if line.partition(":")[0].lower() not in names]
    added = [f"{name}: {value}" for name, value in headers]
    return "\r\n".join([request_line, *kept, *added]) + "\r\n\r\n"
