"""Secrets are masked without garbling the rest of a message."""

import pytest

from simian_army.core.util.log import mask_secrets


@pytest.mark.parametrize(
    ("secret", "text", "masked"),
    [
        ("e", "connection refused for user:e@db", "connection refused for user:***@db"),
        ("1", "401 from 127.0.0.1 for password 1.", "401 from 127.0.0.1 for password ***."),
        ("pw", "user%3Apw%40db", "user%3A***%40db"),
        ("open-sesame", "xopen-sesamey", "x***y"),
        ("", "refused", "refused"),
    ],
)
def test_mask_secrets(secret, text, masked):
    assert mask_secrets(text, [secret]) == masked
