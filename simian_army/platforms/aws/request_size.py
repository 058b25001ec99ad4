"""Keep requests within AWS's limits. Faults import this module, so it must not load botocore."""

from collections.abc import Iterator, Sequence

GROUPS_PER_REQUEST = 50  # AWS's limit for Auto Scaling groups, unless the request sets MaxRecords
IDS_PER_REQUEST = 200  # instance IDs that are passed outside a filter
_FILTER_VALUES = 100  # EC2's limit of 200 applies to all of a request's filters together


def parts[T](items: Sequence[T], size: int = _FILTER_VALUES) -> Iterator[Sequence[T]]:
    """Split the items into batches that fit in one request."""
    for start in range(0, len(items), size):
        yield items[start : start + size]
