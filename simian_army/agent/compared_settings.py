"""Check that a CLI command and the agent use the same fault settings before the agent accepts a run.

Both sides compute a digest of each setting (`config/compared_settings.py`). The agent publishes its digests in the
CONFIGURED event, and the command sends its own with each request.
"""

from collections.abc import Sequence

from simian_army.core.events.event import AuditEvent
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.model.entities import Json
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value


class ComparedSettings(Value):
    """The settings that must match between the CLI and the agent before the CLI can request a run.

    ``digests`` maps each configuration key, such as ``safety``, to a hash of its value. ``file`` is the absolute path
    of the configuration file.
    """

    file: str
    digests: Json

    def different(self, others: Json) -> list[str]:
        """Return the configuration keys whose hashes differ between ``digests`` and ``others``.

        A key that is missing from either mapping counts as different.
        """
        return [key for key in {**self.digests, **others} if self.digests.get(key) != others.get(key)]

    def check(self, request: AuditEvent) -> None:
        """Raise ``UsageError`` if the CLI command that requested a run uses other settings than this agent."""
        asked = RequestData.of(request).settings
        if different := self.different(asked) if asked is not None else []:
            raise other_settings(f"the agent is using {self.file}", different)


def other_settings(
    agent: str, different: Sequence[str], advice: str = "use the agent's configuration file"
) -> UsageError:
    """Build the error that rejects a run because the command's settings differ from the agent's.

    ``agent`` is the first sentence of the message, such as "the agent NAME is using FILE".
    """
    why = f"Your configuration file has different settings for {join_first(different, 4)}, so nothing was started"
    return UsageError(f"{agent}. {why}: {advice}, or add --dry-run to preview the run with your file")
