"""The part of ``simian check`` that covers the ``immune`` settings: watched workloads, probes and rollbacks."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from simian_army.agent.revisions import ARGO, RevisionReader
from simian_army.app.agent import revision_reader
from simian_army.core.model.entities import ASKED, NOTE, Evidence, Target
from simian_army.core.util.errors import SimianError
from simian_army.core.util.text import join_first, span
from simian_army.features.immune.build import rollout_settings
from simian_army.features.immune.rollback import OPT_IN, has_opted_in
from simian_army.features.immune.rollouts import RolloutSteadyState, steady_state_for, workloads_to_watch
from simian_army.platforms.kubernetes.api.kinds import find_kind

if TYPE_CHECKING:
    from simian_army.app.build import App
    from simian_army.features.immune.response import Responder

NAMED = 3
"""The maximum number of workloads listed in one line of `simian check` output. The rest appear as a count."""


def check_immune(app: App) -> tuple[list[Evidence], list[Target]]:
    """Return the check results for the ``immune`` section, and the workloads whose rollouts are watched."""
    section = app.context.loaded.settings.immune
    is_dry_run = app.engine.context.dry_run
    said: list[Evidence] = []
    if section.after_fault and is_dry_run:
        said.append(_note("immune.after_fault: a dry run injects no faults, so this setting has no effect"))
    settings = rollout_settings(app, revision_reader(app))
    if settings is None or section.after_rollout is None:
        return said, []
    response = _response(settings.responder, is_dry_run=is_dry_run)
    said.append(
        Evidence(
            holds=True,
            detail=f"immune: workloads are monitored for {span(section.after_rollout)} after each rollout; {response}",
        )
    )
    try:
        for groups in settings.groups:
            groups.read()
        workloads = [revision.workload for revision in workloads_to_watch(settings.workloads.read()).values()]
        said += _left_out(settings.workloads)
    except SimianError as error:
        return [*said, Evidence(holds=False, detail=f"immune: cannot watch rollouts: {error}")], []
    chosen = [(workload, steady_state_for(settings.steady_states, workload)) for workload in workloads]
    for number, steady_state in enumerate(settings.steady_states):
        own = [workload for workload, found in chosen if found is steady_state]
        if number < len(section.watch):
            said += _check_entry(app, f"immune.watch[{number}]", steady_state, own)
        else:
            dry_run = " (dry run)" if steady_state.dry_run and not is_dry_run else ""
            detail = f"immune: monkey {steady_state.name} provides the steady-state probes for {_names(own)}{dry_run}"
            said.append(Evidence(holds=True, detail=detail))
    watched = [workload for workload, found in chosen if found]
    without = [workload for workload in watched if not has_opted_in(workload.labels)]
    if without and (section.rollback or section.hook):
        said.append(
            _note(
                f"immune: the label {OPT_IN}=enabled is missing from {_names(without)}, so a failed rollout will be "
                "reported but not rolled back"
            )
        )
    return said, watched


def _response(responder: Responder, *, is_dry_run: bool) -> str:
    """Describe what the agent does when a rollout fails."""
    hook = responder.hook
    if not (responder.rollback or hook):
        return "failing rollouts are reported; to also roll them back, set `immune.rollback` or `immune.hook`"
    what = f"passed to {hook}"
    if responder.rollback:
        what = f"rolled back (or {what if hook else 'only reported'} if a GitOps tool manages the workload)"
    untried = "; the hook was not tested, because calling it could trigger your pipeline" if hook else ""
    return (
        f"in dry-run mode, failing rollouts are reported instead of being {what}"
        if is_dry_run
        else f"failing rollouts are {what}{untried}"
    )


def _left_out(workloads: RevisionReader) -> Iterator[Evidence]:
    """Report the kinds of workload whose rollouts are not watched."""
    for kind, why in workloads.left_out.items():
        name = "Argo Rollouts" if kind == ARGO else f"{find_kind(kind).name}s"
        yield Evidence(holds=False, detail=f"immune: cannot watch {name} (other kinds are still watched): {why}")
    if ARGO not in workloads.left_out and not workloads.has_argo():
        yield _note(
            "immune: Argo Rollouts is not installed, so only Deployments, StatefulSets and DaemonSets are watched"
        )


def _check_entry(app: App, key: str, steady_state: RolloutSteadyState, own: Sequence[Target]) -> Iterator[Evidence]:
    """Report which workloads an ``immune.watch`` entry applies to, and try out its probes on the first of them."""
    if not own:
        why = (
            "does not apply to any workload: no workloads match, or all matches are opted out, "
            "protected or already covered by an earlier entry"
        )
        question = app.context.loaded.mistake(key, why, "check the names in this entry's `select` section")
        yield Evidence(holds=True, detail=str(question), facts={ASKED: True})
        return
    yield Evidence(holds=True, detail=f"{key}: {steady_state.name} applies to {_names(own)}")
    for answer in steady_state.measure(own[:1]):
        if answer.sample.fine is False and not answer.tolerated:
            yield _note(
                f"{key}: a steady-state probe is already failing, so it cannot detect a failed rollout "
                f"({answer.detail})"
            )
        else:
            yield Evidence(holds=answer.sample.fine is not None, detail=f"{key}: {answer.detail}")


def _names(workloads: Sequence[Target]) -> str:
    return join_first(sorted(map(str, workloads)), NAMED) or "no workload"


def _note(detail: str) -> Evidence:
    return Evidence(holds=True, detail=detail, facts={NOTE: True})
