"""Suggest how an owner can accept a weakness."""

from datetime import date, timedelta
from shlex import quote

from simian_army.core.model.resilience.model import ResilienceReport, Weakness, is_local
from simian_army.results.resilience.result import annotate_command

EXEMPT_FOR = timedelta(days=90)
"""How long a suggested exemption lasts, so that an accepted weakness is reviewed once a quarter."""


def accept_command(report: ResilienceReport, weakness: Weakness, today: date) -> str:
    """Return the command that exempts a weakness for a while; for a local process, the option that does."""
    reason = f"accepted for now, until {today + EXEMPT_FOR}"
    if is_local(report):
        return f"--exempt {quote(f'{weakness.id}={reason}')}"
    return annotate_command(report.workload, {f"simian-army/exempt.{weakness.id}": reason})
