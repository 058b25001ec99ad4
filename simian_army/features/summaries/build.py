"""Build the agent's task that publishes a summary in each namespace."""

from functools import partial
from typing import TYPE_CHECKING, cast

from simian_army.agent.agent import LeaderTask
from simian_army.app.build import App
from simian_army.app.cluster import KUBERNETES
from simian_army.app.queries.workload_history import WorkloadActivity
from simian_army.features.summaries.publisher import SummaryPublisher

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes


INTERVAL = 5.0
"""Seconds between checks for ledger events that change a namespace's summary."""


def summary_task(app: App) -> LeaderTask:
    """Return the task that publishes the summaries. It is never waited for, so a slow write delays no revert."""
    return LeaderTask(partial(summary_publisher, app), INTERVAL, leave=0)


def summary_publisher(app: App) -> SummaryPublisher:
    """Build the task that publishes a summary in each namespace of the configured cluster."""
    kubernetes = cast("Kubernetes", app.platforms[KUBERNETES])
    monkeys = {name: monkey for name, monkey in app.monkeys_by_name.items() if monkey.platform.name == KUBERNETES}
    history = WorkloadActivity(app.context)
    return SummaryPublisher(app, monkeys, kubernetes.summary_configmaps(), history, app.failures)
