"""Two URLs refer to the same server if their normalised scheme, host, port and path are equal."""

import pytest

from simian_army.core.util.text import is_same_server


@pytest.mark.parametrize(
    ("one", "other", "same"),
    [
        ("https://a/k8s/c1/", "https://A:443/k8s/c1", True),
        ("https://[FD00::1]:6443", "https://[fd00::1]:6443/", True),
        ("https://a", "http://a", False),
        ("https://a", "https://a:6443", False),
        ("https://a/k8s", "https://a/K8S", False),
        *((url, url, False) for url in ("", "ftp://a", "https://", "https://u@a", "https://a?b", "https://a:port")),
    ],
)
def test_the_same_server(one: str, other: str, *, same: bool) -> None:
    assert is_same_server(one, other) is same
