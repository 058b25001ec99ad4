"""The names that the chart's admission policy, the plug-in and a restricted session share.

Users who may read the fleet key are administrators. In a restricted fleet, all other users of `kubectl simian` are
operators, and the policy in ``helm/simian-army/templates/operators.yaml`` admits only their restricted sessions.
"""

from simian_army.core.util.errors import Refused

OPERATOR_OPTION = "--operator="
"""The start of a restricted session's last argument. The policy requires the authenticated user name after it."""

POLICY_DENIAL = "simian-army/operators-restricted"
"""The code in each of the policy's denials. An admission policy can identify itself only through its message."""

POLICY_CHECK_POD = "policy-check"
"""A pod that does not exist. The policy denies every exec into it, which shows that the policy is in force."""

TICKET_COMMAND = "console-ticket"
"""The command with which a restricted session prints a ticket for the console."""

SECRET_COMMAND = "console-secret"  # noqa: S105 - only the command's name
"""The command with which any session prints the secret for a link to the console."""


def for_administrators(what: str) -> Refused:
    """Return the error for an operator who tried to do ``what``, such as "use --force"."""
    return Refused(f"operators may not {what}; an administrator can run this command")


def parameter_refusal(fault: str, name: str) -> Refused:
    """Return the error for an operator who gave a parameter a value that is for administrators."""
    return Refused(
        f"only an administrator may set the parameter `{name}` of {fault} to such a value; operators can run a "
        "configured monkey that sets it"
    )
