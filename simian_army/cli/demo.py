"""``simian demo``: run the three monkeys and a resilience test in a simulated cluster, and print what happens.

Each step is a function whose docstring is printed as its heading. The run that fails continues in the background.
"""

import tempfile
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from simian_army.actions.check.journeys import try_journey
from simian_army.actions.lead_fleet import wait_until_settled
from simian_army.agent.resilience import monkey_for_test
from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.app.queries.journey_tables import find_journey
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import installation
from simian_army.embedded.aws import EMULATOR
from simian_army.embedded.demo_cluster import add_workload_with_deleted_image
from simian_army.embedded.demo_proxies import DemoProxies, request_seconds
from simian_army.embedded.demo_store import JOURNEYS, demo_store
from simian_army.engine.decisions.guards import denials
from simian_army.engine.model import FiredRun
from simian_army.results.base.phrases import short_names
from simian_army.results.base.run_record import RunRecord
from simian_army.results.runs.view import view_ended_run, view_run
from simian_army.terminal import output

REVERTS = 3
"""How many faults must have been reverted at the end: the cordon, the latency and the test pod."""

KEY = "the-key-of-a-cluster-that-is-thrown-away"
CONFIG = """\
fleet: demo
dry_run: false
ledger: sqlite:///simian.db
key: ${file:simian.key}
observe: {listen: ""}
platforms:
  kubernetes: {embedded: true}
  toxiproxy: {embedded: true, opt_in: [shop-*]}
safety:
  budget: {cooldown: 0s, max_percent: 50}
  recovery_limit: 10s
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {every: 2h}, select: {labels: "app in (web,cart,search)"},
     with: {fault: pod-evict}}
  - {name: checkout, use: chaos, on: kubernetes, schedule: {every: 2h}, select: {labels: app=checkout},
     with: {fault: pod-evict}}
  - {name: orders, use: chaos, on: kubernetes, schedule: {every: 2h}, select: {labels: app=orders},
     with: {fault: pod-evict}}
  - {name: nodes, use: chaos, on: kubernetes, schedule: {every: 2h}, hold: 3s, with: {fault: node-cordon}}
  - {name: slow, use: latency, on: toxiproxy, schedule: {every: 2h}, select: {names: [shop-web, till-bank]},
     hold: 3s, with: {latency: 150}}
  - {name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}, select: {namespaces: [shop]},
     with: {rules: [readiness-probe, blocked-drain]}}
"""
CLOUD = """\
  - {name: hosts, use: chaos, on: aws, schedule: {every: 2h}, select: {labels: "app in (till,ledger-db)"}, hold: 3s,
     with: {fault: instance-stop}}
"""


def demo(
    *, aws: Annotated[bool, typer.Option("--aws", help="Also stop an EC2 instance in an emulated AWS account.")] = False
) -> int:
    """Watch the chaos, latency and conformity monkeys, and `simian test`, on a simulated cluster.

    Your clusters and accounts are not touched.
    """
    if aws and not all(find_spec(name.replace("-", "_")) for name in EMULATOR):
        raise UsageError(f"--aws needs moto: `{installation(*EMULATOR)}`")
    config = _write_config(Path(tempfile.mkdtemp(prefix="simian-demo-")), aws=aws)
    loaded = read_config(config)
    aws_part = ", an AWS emulator" if aws else ""
    servers = f"a small Kubernetes API server{aws_part} and toxiproxy"
    output.say(f"This demo starts {servers} on 127.0.0.1. Your own clusters and accounts are not touched.", hang=0)
    with open_context(loaded) as context, output.working("starting ..."), build_app(context) as app:
        output.clear()
        context.lease.acquire()
        app.fault_holder.start()
        failing = _evict_without_image(app)  # its `recovery_limit` passes during the other steps
        aws_steps = [_stop_instance] if aws else []
        steps = [_evict, _respect_budget, _cordon, *aws_steps, _slow_down, _check_conformity, _test_shutdown, _order]
        for number, step in enumerate(steps, 1):
            output.say(f"\n{number}. {step.__doc__}", "bold")
            step(app)
        output.say(
            f"\n{len(steps) + 1}. Meanwhile, the chaos monkey evicted a pod whose image had been deleted.", "bold"
        )
        _print_result(app, failing)
        app.fault_holder.stop(10)
        errors = context.ledger.verify()
        reverted = sum(1 for _ in context.ledger.query(phase=Phase.REVERTED))
        count = context.ledger.last_seq()
    verified = "; ".join(errors) or f"all {count} events are intact"
    output.say(f"\n{len(steps) + 2}. Verify the ledger: {verified}.", "bold")
    _print_next_steps(config)
    return 1 if errors or reverted != REVERTS + len(aws_steps) else 0


def _evict(app: App) -> None:
    """The chaos monkey evicts one of the pods that have opted in."""
    fired = _fire(app, "pods")
    _print_line("found", f"{len(fired.candidates.found)} pods, {len(fired.candidates.eligible)} of them opted in")
    for event in _events(app, fired, Phase.INJECTED):
        _print_line("evicted", _name(event))
    for event in _events(app, fired, Phase.CLOSED):
        _print_line("recovered", f"after {_took(app, event):.1f} s: {short_names(EndData.of(event).detail)}")


def _respect_budget(app: App) -> None:
    """A guard denies an eviction that a PodDisruptionBudget does not allow."""
    _fire(app, "checkout")


def _cordon(app: App) -> None:
    """The chaos monkey cordons a node for 3 s. All pods on it have opted in."""
    _hold(app, "nodes", "cordoned")


def _stop_instance(app: App) -> None:
    """The chaos monkey stops an EC2 instance that has the opt-in tag for 3 s."""
    _hold(app, "hosts", "stopped")


def _slow_down(app: App) -> None:
    """The latency monkey delays a connection by 150 ms for 3 s."""
    proxies = app.connected.servers["toxiproxy"]
    assert isinstance(proxies, DemoProxies)  # noqa: S101 - the demo's configuration is our own

    def measure(when: str) -> None:
        _print_line(when, f"a request through proxy shop-web takes {request_seconds(proxies.front) * 1000:.0f} ms")

    measure("before")
    _hold(app, "slow", "", lambda: measure("during"))
    measure("after")


def _check_conformity(app: App) -> None:
    """The conformity monkey finds workloads that would not survive a fault."""
    for finding in _fire(app, "rules").findings:
        if finding.state == "fix" and finding.severity != "info":
            _print_line(finding.severity, f"{finding.target.scope}/{finding.target.name}: {finding.problem}")


def _test_shutdown(app: App) -> None:
    """A resilience test finds a weakness before a monkey does, on an extra pod."""
    _print_line("testing", "how shop/web stops; the kubelet is simulated, requests are real")
    params = {"only": [SHUTDOWN], "request": "/products"}
    monkey = monkey_for_test(
        app.kinds, "shop/web", params, app.context.loaded.settings.resilience.base_time_limit.total_seconds()
    )
    run = app.engine.fire_at("shop/web", monkey, app.context.clock.now()).run.id

    def read() -> RunRecord:
        return view_run(list(app.context.ledger.query(run=run)), app.context.clock.now(), is_led=True).record

    def show_activity() -> None:
        output.show(*(f"   {fault.activity or 'deleting the test pod'} ..." for fault in read().injected))

    wait_until_settled(app, run, meanwhile=show_activity)
    output.clear()
    for test in (test for report in read().test_reports for test in report.tests):
        ids = "".join(f" ({weakness.id})" for weakness in test.weaknesses)
        _print_line("FAILED" if test.result == "failed" else test.result, test.evidence + ids)
        for weakness in test.weaknesses:
            _print_line(*(("fix tried", weakness.patch.verified) if weakness.patch else ("advice", weakness.advice)))


def _order(app: App) -> None:
    """A journey places an order. It judges every fault on the services behind it."""
    with demo_store(app.connected.servers["kubernetes"]):
        for step in try_journey(app, "order"):
            _print_line("ok" if step.holds else "FAILED", step.detail)
        _print_line("covers", ", ".join(sorted(map(short_names, find_journey(app, "order").covered))))


def _evict_without_image(app: App) -> FiredRun:
    """Evict a pod whose replacement cannot start, without waiting for the result."""
    add_workload_with_deleted_image(app.connected.servers["kubernetes"], "orders")
    return app.engine.fire(app.monkeys_by_name["orders"], app.context.clock.now())


def _print_result(app: App, fired: FiredRun) -> None:
    """Wait for a run to end, and print its result. The next steps are omitted, since they need the cluster."""
    wait_until_settled(app, fired.run.id)
    result = view_ended_run(list(app.context.ledger.query(run=fired.run.id))).shown
    _print_line(result.label.upper(), result.explanation.headline)
    if result.explanation.cause:
        _print_line(*next(result.explanation.rows()))


def _fire(app: App, monkey: str, meanwhile: Callable[[], None] | None = None) -> FiredRun:
    """Run a monkey once, and wait until its faults have ended. If nothing was injected, show why."""
    fired = app.engine.fire(app.monkeys_by_name[monkey], app.context.clock.now())
    for checked_fault in fired.denied[:1] if not fired.taken else ():
        for decision in denials(checked_fault.decisions):
            _print_line("denied", f"{decision.guard}: {decision.reason}")
    if meanwhile:
        meanwhile()
    wait_until_settled(app, fired.run.id)
    return fired


def _hold(app: App, monkey: str, done: str, meanwhile: Callable[[], None] | None = None) -> None:
    """Run a monkey that injects a temporary fault, wait for the revert, and print what happened.

    ``done`` is the word that describes the injection, such as "cordoned". If it is empty, only the revert is printed.
    """
    fired = _fire(app, monkey, meanwhile)
    for event in _events(app, fired, Phase.INJECTED) if done else ():
        _print_line(done, _name(event))
    for event in _events(app, fired, Phase.REVERTED):
        _print_line("reverted", f"after {_took(app, event):.1f} s (verified)")


def _events(app: App, fired: FiredRun, phase: Phase) -> list[AuditEvent]:
    return list(app.context.ledger.query(run=fired.run.id, phase=phase))


def _took(app: App, end: AuditEvent) -> float:
    """Return how long a fault lasted, in seconds, according to the ledger."""
    (begun,) = app.context.ledger.query(run=end.run, phase=Phase.INJECTED)
    return (end.at - begun.at).total_seconds()


def _name(event: AuditEvent) -> str:
    return EventData.of(event).target.name.partition(" ")[2]


def _print_line(word: str, text: str) -> None:
    """Print a label and its text, wrapped to 80 columns."""
    for number, line in enumerate(output.wrap_text(text, 65)):
        output.say(f"   {'' if number else word:<12}{line}")


def _write_config(folder: Path, *, aws: bool) -> Path:
    config = folder / "simian.yaml"
    key = folder / "simian.key"
    text = CONFIG.replace("platforms:\n", "platforms:\n  aws: {embedded: true}\n") + CLOUD if aws else CONFIG
    config.write_text(text + JOURNEYS)
    key.touch(mode=0o600)
    key.write_text(KEY)
    return config


def _print_next_steps(config: Path) -> None:
    """Suggest what to try next, and end with the way to the user's own cluster."""
    output.say("View this demo's audit log, or run the monkeys yourself on a simulated cluster:", "bold")
    output.command(f"simian audit -c {quote(str(config))}", 3)
    output.command("simian sandbox", 3)
    output.say("Next, configure monkeys for your own cluster, as a dry run:", "bold")
    output.command("simian init --context my-context", 3)
