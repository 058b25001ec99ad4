"""``simian check``: verify that everything a run depends on is working."""

from base64 import b64decode
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simian_army.actions.check.earlier_ledgers import find_forgotten
from simian_army.actions.check.guards import check_calendars, check_guard_plugins, check_judges, check_probes
from simian_army.actions.check.identities import check_identities
from simian_army.actions.check.notices import check_notices
from simian_army.actions.check.questions import check_rules, cluster_questions, setting_questions, target_questions
from simian_army.actions.check.shared_ledger import check_shared_ledger
from simian_army.agent.config_in_force import find_leader
from simian_army.app.blackouts import blackout_guard
from simian_army.app.build import App, add_engine
from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import Context, local_ledger_path, open_context, read_config
from simian_army.app.fleet import build_fleet
from simian_army.app.halt_sources import open_halts
from simian_army.app.limits import read_pauses
from simian_army.cli.common.mode_text import describe_mode
from simian_army.cli.common.names import with_short_names
from simian_army.core.model.entities import ASKED, GRANTED, NOTE, Evidence
from simian_army.core.model.protocol_version import COMMAND, describe_mismatch
from simian_army.core.model.proxy_faults import RESTART_FAULT
from simian_army.core.util.errors import ConfigError, SimianError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.ledger.sqlite import network_file_system
from simian_army.results.base.phrases import describe_halt
from simian_army.safety.blackout import BlackoutGuard
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig


def check(
    *,
    every: Annotated[
        bool, typer.Option("--all", help="List every granted permission, and how each workload is measured.")
    ] = False,
    notify: Annotated[bool, typer.Option("--notify", help="Send a test message to every notifier.")] = False,
    journey: Annotated[
        str | None,
        typer.Option("--journey", metavar="NAME", help="Only make one real visit of this journey, even in a dry run."),
    ] = None,
    chart: Annotated[
        str,
        typer.Option(
            "--chart",
            metavar="FILE",
            help="Only validate the configuration in the output of `helm template`, offline. Use - for standard input.",
        ),
    ] = "",
    encoded: Annotated[list[str] | None, typer.Option("--encoded-config", hidden=True)] = None,  # the chart's hook
    config: ConfigFile = DEFAULT_CONFIG,
    as_json: AsJson = False,
) -> int:
    """Check the configuration, ledger, connections, permissions and notifications. Nothing is changed.

    Each line reports a passed check or suggests a fix. A question mark (?) flags a valid setting that may not do what
    you intend. Exit code 1 means that problems were found.
    """
    if journey is not None:
        if chart or notify:
            raise UsageError("--journey cannot be combined with --chart or --notify; run them separately")
        return _visit(config, journey, as_json=as_json)
    if chart or encoded:
        _check_chart(chart, encoded or (), as_json=as_json)
        return 0

    problems = granted = asked = 0
    with output.working("checking ..."):
        for evidence in _checks(config, notify=notify, lists_all=every or as_json):
            problems += not evidence.holds
            asked += ASKED in evidence.facts
            if GRANTED in evidence.facts and not every and not as_json:
                granted += 1
                continue
            _print(evidence, as_json=as_json)
    if granted:
        output.say(f"  ok       {output.count(granted, 'permission')} granted (--all lists them)", "green")
    if not as_json:
        fine = f"no problems found; use `{simian('plan')}` to see upcoming runs"
        result = f"{output.count(problems, 'problem')} found" if problems else fine
        output.say(f"{output.count(asked, 'question')}, {result}" if asked else result, "bold")
    return 1 if problems else 0


def _visit(config: Path, journey: str, *, as_json: bool) -> int:
    from simian_army.actions.check.journeys import try_journey

    problems = 0
    with open_context(read_config(config)) as context, build_fleet(context, snapshot=True) as fleet:
        for evidence in try_journey(fleet, journey):
            problems += not evidence.holds
            _print(evidence, as_json=as_json)
    if not as_json:
        output.say(f"{output.count(problems, 'problem')} found" if problems else f"the journey {journey} works", "bold")
    return 1 if problems else 0


def _check_chart(rendered: str, encoded: Sequence[str], *, as_json: bool) -> None:
    from simian_army.actions.check.chart import check_chart_config, read_chart_config

    text = b64decode("".join(encoded)).decode() if encoded else read_chart_config(rendered)
    unresolved = check_chart_config(text)
    _print(Evidence(holds=True, detail="values: no mistakes found"), as_json=as_json)
    if unresolved:
        detail = f"the checks that span several keys were skipped, because of references in {', '.join(unresolved)}"
        _print(Evidence(holds=True, detail=detail, facts={NOTE: True}), as_json=as_json)


def _checks(config: Path, *, notify: bool, lists_all: bool) -> Iterator[Evidence]:
    loaded = read_config(config)
    monkeys = output.count(len(loaded.settings.monkeys), "monkey")
    yield Evidence(holds=True, detail=f"configuration: {config} is valid ({monkeys})")
    yield Evidence(holds=True, detail=f"mode: {describe_mode(loaded.settings, is_dry_run=loaded.settings.dry_run)}")
    for file in loaded.secrets:
        if file.exists() and file.stat().st_mode & 0o077:
            yield Evidence(holds=False, detail=f"other users can read the secret in {file}: run `chmod 600 {file}`")
    if loaded.settings.operators.restricted:
        yield _check_operators_policy()
    with open_context(loaded) as context:
        if problem := context.ledger.database.describe_if_full():
            yield Evidence(holds=False, detail=f"ledger: {problem}")
        context.ledger.check_writable()
        events = output.count(context.ledger.last_seq(), "event")
        yield Evidence(holds=True, detail=f"ledger: {events}, signed with the configured key")
        yield from _check_ledger_file(loaded)
        yield from check_shared_ledger(context)
        yield from _check_running_agent(context)
        yield from _check_halts(loaded, context)
        yield from _check_pauses(context)
        yield from _check_earlier_ledgers(context)
        yield from check_notices(context, send=notify)
        from simian_army.actions.check.journeys import check_journeys
        from simian_army.actions.check.measurements import check_measurements
        from simian_army.app.agent import build_agent
        from simian_army.cli.common.feature_tasks import feature_tasks
        from simian_army.features.immune.check import check_immune

        with build_fleet(context, snapshot=True) as fleet, add_engine(fleet) as app:
            build_agent(app, feature_tasks)  # raises the errors that otherwise only `simian run` would find
            yield from _check_platforms(app)
            yield from _check_identity(app)
            yield from _check_health(app)
            for name, reason in app.monkeys.disabled.items():
                yield Evidence(holds=False, detail=f"monkey {name}: disabled: {reason}")
            yield from check_guard_plugins(app.engine.context.guards)
            yield from check_calendars(app.engine.context.guards, app.context.clock)
            blackouts = next((guard for guard in app.engine.context.guards if isinstance(guard, BlackoutGuard)), None)
            yield from setting_questions(
                loaded, blackouts or blackout_guard(loaded, context.clock), context.clock.now()
            )
            about_immune, watched = check_immune(app)
            yield from about_immune
            yield from target_questions(loaded, list(app.monkeys_by_name.values()), app.engine.context, watched)
            yield from check_rules(list(app.monkeys_by_name.values()))
            yield from check_journeys(app)
            if kubernetes := kubernetes_of(app.platforms):
                yield from cluster_questions(loaded, kubernetes)
                yield from check_measurements(app, kubernetes, lists_all=lists_all)


def _check_operators_policy() -> Evidence:
    from simian_army.platforms.kubernetes.rights.operator_policy import find_policy_problem

    problem = find_policy_problem()
    if not problem:
        return Evidence(holds=True, detail="operators: restricted, and the admission policy is in force")
    advice = "Without it, every operator has a shell in the agent's pod; upgrade the release to restore it"
    return Evidence(holds=False, detail=f"operators: the admission policy was not seen in force: {problem}. {advice}")


def _check_ledger_file(loaded: LoadedConfig) -> Iterator[Evidence]:
    """Report a problem if the SQLite ledger is on a network file system, where it may lose events."""
    file = local_ledger_path(loaded)
    if loaded.settings.ledger.get_secret_value().startswith("sqlite") and (kind := network_file_system(file)):
        problem = f"{file} is on a network file system ({kind}), where SQLite may lose events"
        yield Evidence(holds=False, detail=f"ledger: {problem}; put the file on a local disk, or use PostgreSQL")


def _check_running_agent(context: Context) -> Iterator[Evidence]:
    """Report which configuration a running agent uses."""
    try:
        agent = find_leader(context.fleet_access)
    except SimianError as error:
        yield Evidence(holds=False, detail=f"cannot determine whether an agent is running: {error}")
        return
    if agent is None:
        yield from _check_address(context)
    elif agent.config is None and context.ledger.last_seq() == 0:
        detail = f"the agent {agent.name} uses a different ledger, so it will not receive your commands"
        yield Evidence(holds=True, detail=detail, facts={ASKED: True})
    elif agent.config is None:
        problem = "runs an older version that does not report its configuration: upgrade the agent to this version"
        yield Evidence(holds=False, detail=f"the agent {agent.name} {problem}")
    elif mismatch := describe_mismatch(COMMAND, agent_protocol=agent.config.protocol):
        yield Evidence(holds=False, detail=mismatch)
    elif not agent.config.by_command:
        is_used = not agent.config.different and not agent.config.refused
        yield Evidence(holds=is_used, detail=f"running agent's configuration: {agent.config.text(context.zone)}")


def _check_address(context: Context) -> Iterator[Evidence]:
    """Report a problem if `simian run` could not listen on the metrics address.

    Call this only if no agent is running, because a running agent already occupies that address.
    """
    if "listen" not in context.loaded.settings.observe.model_fields_set:
        return  # the agent still starts if the default address is unavailable
    from simian_army.app.monitoring import open_monitoring_socket

    try:
        listening = open_monitoring_socket(context.loaded)
    except ConfigError as error:
        yield Evidence(holds=False, detail=str(error))
        return
    if listening:
        listening.close()


def _check_halts(loaded: LoadedConfig, context: Context) -> Iterator[Evidence]:
    """Report whether fault injection is halted for the whole fleet.

    A halt can be stored in several places, such as the ledger or a file. The check fails if one of them is unreadable.
    """
    with open_halts(loaded, context) as halts:
        answers = [answer for answer in halts.survey() if not answer.source.platform]
    for answer in answers:
        state = answer.trouble or "; ".join(f"halted {describe_halt(halt)}" for halt in answer.halts) or "none set"
        yield Evidence(holds=not answer.trouble, detail=f"halt in {answer.source.where}: {state}")


def _check_pauses(context: Context) -> Iterator[Evidence]:
    for pause in read_pauses(context):
        subject = f"monkey {pause.monkey}" if pause.monkey else "the fleet"
        detail = f"{subject} is paused: {pause} of budget.concurrent; `{simian('status')}` lists what to repair"
        yield Evidence(holds=True, detail=detail, facts={ASKED: True})


def _check_earlier_ledgers(context: Context) -> Iterator[Evidence]:
    """Report previously used ledgers whose events were not copied to the current ledger."""
    for forgotten in find_forgotten(context):
        detail = str(context.loaded.mistake("ledger", str(forgotten), forgotten.advice))
        yield Evidence(holds=not forgotten.in_force, detail=detail, facts={} if forgotten.in_force else {ASKED: True})


def _check_platforms(app: App) -> Iterator[Evidence]:
    for platform in app.platforms.values():
        monkeys = [monkey for monkey in app.monkeys_by_name.values() if monkey.platform is platform]
        names = {fault for monkey in monkeys for fault in monkey.plugin.needs.faults}
        if any(monkey.measures.restart_callers for monkey in monkeys):
            names.add(RESTART_FAULT)
        kinds = [app.kinds[name] for name in names]
        yield from platform.check(kinds, [selector for monkey in monkeys for selector in monkey.selectors])


def _check_health(app: App) -> Iterator[Evidence]:
    """Check that the configured health probes and metric comparisons work, by running their pre-fault checks.

    Probes that need a specific target are skipped.
    """
    yield from check_probes(app.engine.context.guards)
    if app.engine.context.comparisons:
        yield from check_judges(app.engine.context, app.monkeys_by_name)


def _check_identity(app: App) -> Iterator[Evidence]:
    try:
        check_identities(app)
    except SimianError as error:
        yield Evidence(holds=False, detail=str(error))


def _print(evidence: Evidence, *, as_json: bool) -> None:
    if as_json:
        output.dump({"holds": evidence.holds, "detail": evidence.detail, "question": ASKED in evidence.facts})
        return
    detail = with_short_names(evidence.detail)
    if ASKED in evidence.facts:
        output.say(f"  ?        {detail}", "yellow", hang=11)
    elif evidence.holds:
        is_note = NOTE in evidence.facts
        output.say(f"  {'note' if is_note else 'ok  '}     {detail}", "" if is_note else "green", hang=11)
    else:
        output.say(f"  PROBLEM  {detail}", "red", hang=11)
