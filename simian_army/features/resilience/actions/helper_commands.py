"""Check the commands that ``--job`` and ``--login`` name."""

import shlex
from collections.abc import Sequence
from shutil import which

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted
from simian_army.features.resilience.planning.options import TestOptions

_SHELL_OPERATORS = frozenset({"&&", "||", "|", ";", "&", "<", ">", ">>", "2>&1"})


def check_login(options: TestOptions) -> None:
    """Raise ``UsageError`` if there is a login command that cannot be run, or cannot reach the service."""
    if not options.login:
        return
    split_command("login", options.login, "prints headers, one per line")
    if options.remote_engine:
        raise UsageError(
            "--login cannot reach a container on a remote engine, because its port is published only on that "
            "machine's 127.0.0.1; use a local engine, or --header"
        )


def split_command(name: str, text: str, purpose: str) -> Sequence[str]:
    """Return the words of the option ``name``. Errors name only the program, since the rest may contain credentials.

    Raises:
        UsageError: the command cannot be run. If it is empty, the message says that it has this ``purpose``.
    """
    try:
        words = shlex.split(text)
    except ValueError as error:
        raise UsageError(f"--{name} has an unclosed quote or ends with a backslash; quote it as in a shell") from error
    if not words:
        raise UsageError(f"--{name} is empty; name a command that {purpose}")
    if "=" in words[0] or _SHELL_OPERATORS.intersection(words):
        raise UsageError(
            f"""--{name} does not run in a shell; for variables and operators, use --{name} "sh -c '...'\""""
        )
    if not which(words[0]):
        raise UsageError(
            f"the {name} command {quoted(words[0])} was not found, or is not executable; "
            f"give its path or its interpreter, as in --{name} 'python {name}.py'"
        )
    return words
