"""Run an operator's command in a restricted session, under the name that the API server has vouched for."""

from simian_army.actions.allowlist import require_allowed
from simian_army.cli.commands import app
from simian_army.core.model.restricted_operators import TICKET_COMMAND
from simian_army.core.util.remote_user import RemoteUser, set_remote_user
from simian_army.platforms.kubernetes.rights.operator_policy import find_policy_problem
from simian_army.terminal import output


def run_restricted(command: str, user: RemoteUser, *, is_stopping: bool) -> None:
    """Run the command in ``sys.argv``, if operators may.

    The session's arguments prove nothing, because anyone could have chosen them if the admission policy is missing.

    Raises:
        Refused: the command is for administrators.
    """
    if command != TICKET_COMMAND:
        require_allowed(command)
    if problem := find_policy_problem(is_stopping=is_stopping):
        output.note(f"your name could not be verified, so it counts as self-declared: {problem}")
    set_remote_user(user._replace(is_verified=not problem))
    if command == TICKET_COMMAND:
        _print_ticket()
    else:
        app()


def _print_ticket() -> None:
    from simian_army.app.actors import verified_name
    from simian_army.app.context import fleet_key, read_config_for_revert
    from simian_army.console.tickets import issue_ticket
    from simian_army.core.util.clock import SystemClock
    from simian_army.terminal.options import DEFAULT_CONFIG

    loaded, _ = read_config_for_revert(DEFAULT_CONFIG)
    print(issue_ticket(fleet_key(loaded), verified_name("a console ticket"), SystemClock().now()))
