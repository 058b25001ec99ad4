"""Check that a service loads a ``.env`` file before its values are exported in a test that changes data.

The file may belong to another tool. Exporting its value would then send the writes or jobs to another database than
the service's own. Durations are in seconds.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from shlex import quote

from simian_army.core.util.errors import ConfigError
from simian_army.features.resilience.procedures.context import START_LIMIT
from simian_army.features.resilience.replica import POLL_EVERY, NotTested, Replica
from simian_army.features.resilience.replicas.local.env_files import VariableDefinition
from simian_army.features.resilience.replicas.local.file_reads import watch_reads

LATE_READ = 20.0
"""How long a replica that counts as ready may still take to read its files.

A worker is ready as soon as it runs, and Gunicorn opens its port before it imports the application.
"""


def expect_files_loaded(
    variables: Mapping[str, Sequence[VariableDefinition]], start_unchanged: Callable[[], Replica]
) -> None:
    """Start the unchanged command, and wait until it has read one of the files that define each variable.

    Raises:
        ConfigError: it has not, or this system cannot show that.
    """
    files = [definition.file for definitions in variables.values() for definition in definitions]
    with ExitStack() as stack:
        try:
            reads = stack.enter_context(watch_reads(files))
        except OSError as error:
            problem = f"the test cannot see whether the command reads this file ({error.strerror})"
            raise _refusal([definitions[-1] for definitions in variables.values()], problem) from error

        def unread() -> list[VariableDefinition]:
            return [
                definitions[-1]
                for definitions in variables.values()
                if not any(reads.was_read(definition.file) for definition in definitions)
            ]

        problem = "the command did not read this file while it started"
        try:
            replica = start_unchanged()
            # Stopping it right after the read could interrupt a migration.
            if replica.wait_for("the unchanged command to become ready", lambda: replica.ready, START_LIMIT):
                replica.wait_for("the command to read its .env file", lambda: not unread(), LATE_READ, POLL_EVERY)
        except NotTested as error:  # if the files were read, the first real replica reports this problem
            problem += f" ({error})"
        if definitions := unread():
            raise _refusal(definitions, problem)


def _refusal(definitions: Sequence[VariableDefinition], problem: str) -> ConfigError:
    mistakes = []
    for definition in definitions:
        suggestion = (
            f"export {definition.name} with the value that the service uses, or, if the service should use these "
            f"values, add --env-file {quote(definition.file)}"
        )
        message = f"{problem}, so its value could send the test's writes or jobs to the wrong place"
        mistakes.append(definition.mistake(message, suggestion))
    return ConfigError(mistakes)
