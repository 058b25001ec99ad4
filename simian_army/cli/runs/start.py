"""Start the run of `simian once` or `simian inject`: through the agent, or in this process if no agent is running."""

from concurrent.futures import wait
from functools import partial
from typing import TYPE_CHECKING

from simian_army.actions.check.identities import check_identities
from simian_army.actions.runs.client import ask_agent_or_run_here, sending
from simian_army.actions.runs.request import RunRequest
from simian_army.agent.client import AgentClient
from simian_army.app.context import Context
from simian_army.app.fleet import build_fleet
from simian_army.cli.runs.run_options import RunOptions
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.util.threads import in_background, stop_on_signals
from simian_army.core.util.values import replace
from simian_army.engine.confinement import search_around
from simian_army.terminal import output

if TYPE_CHECKING:
    from simian_army.results.base.result import Result


def start_run(context: Context, options: RunOptions, *, dry_run: bool) -> Result:
    """Start a run, print its progress until it ends, and return the result."""
    if options.injection:
        request = RunRequest.inject(options.injection)
    else:
        details = RequestData(only=options.target, fault=options.fault, reason=options.reason, waiver=options.waiver)
        request = RunRequest.once(options.monkey, details, options.hold)
    ask_agent = partial(_ask_agent, context, request, options)
    run_here = partial(_run_here, context, request, options, dry_run=dry_run)
    with output.working("looking for a running agent ..."):
        return ask_agent_or_run_here(context, ask_agent, run_here, dry_run=dry_run)


def _ask_agent(context: Context, request: RunRequest, options: RunOptions, agent: AgentClient) -> Result:
    from simian_army.cli.runs.requested_run import RequestedRun

    output.clear()
    with stop_on_signals(on_hangup=True) as stop, sending(context, agent, request) as sent:
        run = RequestedRun(context, sent, options)
        result = run.follow(stop)
    if options.reports and run.events and not sent.outage.is_ongoing:
        from simian_army.cli.runs.reports import save_run_reports

        save_run_reports(context, list(context.ledger.query(run=sent.run)) if sent.run else run.events, options.reports)
    return result


def _run_here(context: Context, request: RunRequest, options: RunOptions, *, dry_run: bool) -> Result:
    with output.working("reading the targets ..."), build_fleet(context, dry_run=dry_run) as fleet:
        monkey, target = request.find_monkey(fleet)
        if not request.is_injection:
            search = in_background(partial(search_around, monkey, target))  # in parallel with the remaining setup
            wait([search], 0.02)  # let the search send its request first, so that the server works meanwhile
            monkey = replace(monkey, begun=search)
        check_identities(fleet)
        from simian_army.cli.runs.local_run import run_here

        return run_here(fleet, monkey, replace(options, target=target))
