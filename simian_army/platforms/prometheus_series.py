"""Run a Prometheus query that returns several samples for each series."""

from array import array
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec import Struct

from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.values import Value, replace
from simian_army.platforms.probe_server import Pairs, ProbeServer
from simian_army.platforms.promql import described_warnings, post_query

LIMIT = 32 << 20
"""The maximum response size, in bytes. This is enough for 5,000 metrics with 200 samples each."""


class Series(Value):
    """One time series. Each sample is a scrape's time and the value, and the oldest comes first."""

    labels: Mapping[str, str]
    samples: Sequence[tuple[float, float]]


class _PackedSamples(Sequence[tuple[float, float]]):
    """Stores a sample in 16 bytes, where a tuple takes over 100. In a mesh, one Service has 200,000 samples."""

    def __init__(self, samples: Sequence[tuple[float, str]]) -> None:
        self._times = array("d", [time for time, _ in samples])
        self._values = array("d", [float(value) for _, value in samples])

    def __len__(self) -> int:
        return len(self._times)

    def __iter__(self) -> Iterator[tuple[float, float]]:
        return zip(self._times, self._values, strict=True)

    def __getitem__(self, index: int | slice) -> Any:
        return list(self)[index] if isinstance(index, slice) else (self._times[index], self._values[index])


class _Series(Struct):
    metric: dict[str, str] = {}
    values: msgspec.Raw = msgspec.Raw(b"[]")  # decoded for one series at a time, to save memory

    def decode_samples(self) -> list[tuple[float, str]]:
        return _samples_decoder.decode(self.values)


class _Data(Struct):
    result: list[_Series]


class _Response(Struct):
    status: str = ""
    data: _Data | None = None
    error: str = ""
    warnings: list[str] | None = None


matrix_decoder = create_decoder(_Response)
_samples_decoder = create_decoder(list[tuple[float, str]])


def read_matrix(server: ProbeServer, path: str, form: Pairs) -> list[Series]:
    """Return the series of a query, within the server's timeout.

    Raises:
        UsageError: the query is invalid.
        PlatformError: the response is missing or incomplete.
    """
    response = post_query(replace(server, limit=LIMIT), path, [*form, ("timeout", f"{server.timeout:g}")])
    try:
        answer = matrix_decoder.decode(response.body)
    except msgspec.DecodeError, UnicodeDecodeError:
        if response.status == 200:
            raise PlatformError("not a Prometheus response: check the URL") from None
        raise server.error(response, "") from None
    if response.status == 400:
        raise UsageError(f"invalid query: {server.said(answer.error)}")
    if response.status != 200 or answer.status != "success" or answer.data is None:
        raise server.error(response, answer.error)
    if warnings := described_warnings(server, answer.warnings):
        raise PlatformError(warnings)
    try:
        return [Series(each.metric, _PackedSamples(each.decode_samples())) for each in answer.data.result]
    except msgspec.DecodeError, ValueError:
        raise PlatformError("not a Prometheus response: found a non-numeric sample value") from None
