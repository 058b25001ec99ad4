"""A health endpoint that starts failing at the first eviction, which makes a run fail."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from simian_army.measuring import sampling
from tests.stories.shop import Shop
from tests.stub_server import Reply, serving


@contextmanager
def breaking_steady_state(shop: Shop) -> Iterator[str]:
    """Yield the YAML of a steady state that holds until a pod is evicted."""
    with pytest.MonkeyPatch.context() as patch, serving(lambda _: Reply(500 if shop.evictions() else 200)) as page:
        patch.setattr(sampling, "EVERY", 0.1)
        patch.setattr(sampling, "AFTER", 0.2)
        # Without a high rate, one failure is enough. At the high rate it takes three, which 0.2 s may not hold.
        yield f"[{{http: '{page.url}', rate: 0}}]"
