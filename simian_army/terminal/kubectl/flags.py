"""kubectl's global flags, which the plug-in forwards to every call of kubectl. ``kubectl options`` lists them."""

from collections.abc import Sequence

SECRET_FLAGS = ("--token", "--password")

VALUE_FLAGS = (
    *("--kubeconfig", "--kuberc", "--cache-dir", "--request-timeout"),
    *("--cluster", "--server", "-s", "--certificate-authority", "--tls-server-name", "--proxy-url"),
    *("--user", "--username", "--client-certificate", "--client-key", *SECRET_FLAGS),
    *("--as", "--as-group", "--as-uid", "--as-user-extra"),
    *("--v", "-v", "--vmodule", "--log-flush-frequency", "--profile", "--profile-output"),
)

BOOLEAN_FLAGS = (
    "--disable-compression",
    "--insecure-skip-tls-verify",
    "--match-server-version",
    "--warnings-as-errors",
)


def without_secrets(words: Sequence[str]) -> list[str]:
    """Replace each secret flag's value, and a proxy URL with a login, with a placeholder, as in ``--token TOKEN``."""
    shown = list(words)
    for index, word in enumerate(words[:-1]):
        is_proxy_login = word == "--proxy-url" and "@" in words[index + 1]
        if word in SECRET_FLAGS or is_proxy_login:
            shown[index + 1] = word.removeprefix("--").upper()
    return shown
