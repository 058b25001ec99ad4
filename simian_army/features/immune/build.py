"""Build the immune system, which monitors the health of workloads after faults and rollouts.

Both the agent and `simian check` use this module.
"""

from collections.abc import Iterator
from functools import partial
from urllib.parse import urlsplit

from simian_army.agent.agent import LeaderTask
from simian_army.agent.revisions import RevisionReader
from simian_army.app.build import App
from simian_army.app.probes import ProbeFactory
from simian_army.config.changes import SecretReader
from simian_army.config.immune import HookSection
from simian_army.core.model.entities import Selector
from simian_army.core.util.log import secret_masker
from simian_army.features.immune.hook import Hook
from simian_army.features.immune.response import Responder
from simian_army.features.immune.rollouts import MonkeyGroups, RolloutSteadyState, selecting
from simian_army.features.immune.system import ImmuneSystem, RolloutSettings
from simian_army.platforms.probe_server import Credentials, ProbeServer
from simian_army.safety.probes.runner import ProbeRunner

INTERVAL = 5.0
"""Seconds between the immune system's checks."""


def immune_task(app: App, workloads: RevisionReader | None) -> LeaderTask | None:
    """Return the task that monitors workloads after faults and rollouts.

    Return None if ``after_fault`` and ``after_rollout`` are both disabled.
    """
    section = app.context.loaded.settings.immune
    after_fault = section.after_fault.total_seconds() if section.after_fault and not app.engine.context.dry_run else 0.0
    if not (after_fault or section.after_rollout):
        return None
    return LeaderTask(lambda: ImmuneSystem(app.engine, after_fault, rollout_settings(app, workloads)), INTERVAL)


def rollout_settings(app: App, workloads: RevisionReader | None) -> RolloutSettings | None:
    """Return the settings for rollout monitoring, or None if rollout monitoring is disabled."""
    settings = app.context.loaded.settings
    context = app.engine.context
    section = settings.immune
    kubernetes = settings.platforms.kubernetes
    if not (section.after_rollout and workloads and kubernetes):
        return None
    monkeys = [monkey for monkey in app.monkeys_by_name.values() if monkey.name in context.steady_states]
    # live monkeys come first, so that a dry-run monkey cannot claim their workloads
    monkeys = sorted((monkey for monkey in monkeys if monkey.platform is workloads.cluster), key=context.is_dry_run)
    groups = {monkey.name: MonkeyGroups(context, monkey) for monkey in monkeys}
    of_monkeys = [
        RolloutSteadyState(name, context.steady_states[name], each.selects, context.is_dry_run(each.monkey))
        for name, each in groups.items()
    ]
    hook = _hook(app, section.hook) if section.hook else None
    responder = Responder(context, workloads.cluster, kubernetes.cluster_uid, section.rollback, hook)
    steady_states = [*_own_steady_states(app), *of_monkeys]
    return RolloutSettings(
        section.after_rollout.total_seconds(), workloads, steady_states, [*groups.values()], responder
    )


def _own_steady_states(app: App) -> Iterator[RolloutSteadyState]:
    """Yield a steady-state check for each entry in the ``immune.watch`` setting, in order."""
    loaded = app.context.loaded
    clock = app.context.clock
    section = loaded.settings.immune
    protected = loaded.settings.safety.protected
    factory = ProbeFactory(SecretReader(loaded), clock, app.connected)
    runner = ProbeRunner(clock)
    for number, entry in enumerate(section.watch):
        selector = Selector("", entry.select.namespaces, entry.select.labels, names=entry.select.names)
        measure = factory.steady_state(section.probes(number), runner)
        selects = selecting(selector, protected)
        yield RolloutSteadyState(f"immune/{entry.name}", measure, selects, app.engine.context.dry_run)


def _hook(app: App, section: HookSection) -> Hook:
    """Return the webhook to call when a rollout fails.

    The webhook's secrets are read only once, because the agent restarts when they change.
    """
    headers = {name: value.get_secret_value() for name, value in section.headers.items()}
    credentials = partial(Credentials.of, section.url, section.bearer.get_secret_value(), headers)
    ca = str((app.context.loaded.file.parent / section.ca).absolute()) if section.ca else ""
    server = ProbeServer(section.url, app.context.clock, credentials, ca, section.timeout.total_seconds())
    url = urlsplit(section.url)
    return Hook(server, secret_masker(url.path, url.query, credentials().to_headers()), app.stopping)
