"""Print the description of a run that awaits approval."""

from simian_army.results.runs.pending_runs import PendingRun
from simian_army.terminal import output

LABEL_WIDTH = len("parameters  ")


def print_pending_facts(pending: PendingRun, indent: int = 2) -> None:
    """Print what an approver needs to know, with one labelled row for each fact."""
    for label, text in pending.rows():
        output.say(f"{' ' * indent}{label:<{LABEL_WIDTH}}{text}", hang=indent + LABEL_WIDTH)
