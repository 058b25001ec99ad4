"""The ``simian`` command. Each subcommand is a module in this package or a feature's, imported on first use."""

from collections.abc import Mapping
from importlib import import_module
from pathlib import Path
from typing import Annotated, Any

import typer
from typer.core import CompletionItem, TyperCommand, TyperGroup  # type: ignore[attr-defined]

from simian_army.cli.common.config_option import add_configs, collect_configs, with_option_for_each_file
from simian_army.cli.common.usage_hints import ParserError, explain_arguments, explain_parser_error
from simian_army.core.util.remote_user import is_restricted_session
from simian_army.core.util.text import suggest
from simian_army.terminal.option_groups import write_sections

GROUPS: Mapping[str, Mapping[str, str]] = {
    "Set up the monkeys": {
        "demo": "See the three monkeys and a test on a simulated cluster.",
        "sandbox": "Try the monkeys and the web console on a simulated cluster.",
        "init": "Create a configuration for a cluster or an AWS account.",
        "check": "Check configuration, connections and permissions.",
        "rbac": "Print the Kubernetes permissions that this configuration needs.",
        "iam": "Print the AWS IAM policy that this configuration needs.",
        "plugins": "List monkeys, faults, guards, notifiers and rules.",
    },
    "Run the monkeys": {
        "plan": "Show upcoming runs and the faults that each would inject.",
        "why": "Explain why faults are allowed or denied on a target.",
        "once": "Run a monkey once, immediately.",
        "run": "Run the agent, which runs the monkeys on schedule.",
        "conform": "Find workloads that would not survive a fault, and suggest fixes.",
    },
    "Run a game day": {
        "inject": "Inject one fault into one target, immediately.",
        "suggest": "Generate a game day for one workload or journey.",
        "gameday": "Run the steps of a game day file in order.",
        "day": "Pause, continue, stop or watch a running game day.",
        "approve": "Approve a run that another operator has requested.",
    },
    "Find and fix a weakness before a monkey does": {
        "test": "Find a service's weaknesses, in a cluster or as a local process.",
    },
    "Watch": {
        "status": "Show the agent's status, active faults and any halts.",
        "console": "Open the web console to run monkeys, and view and stop faults.",
        "audit": "Show the events in the ledger (the audit log).",
        "report": "Report the results of a run, a game day or a time period.",
        "coverage": "Show which workloads have been tested and which have not.",
    },
    "Stop and recover": {
        "halt": "Stop everything: revert all faults and block new ones.",
        "revert": "Revert all active faults, or only those from one run.",
        "resume": "Lift the halt.",
        "analyse": "Record why a run failed, and unblock faults on its workload.",
        "leave": "Stop this installation and remove its objects from the cluster.",
    },
    "Check releases": {
        "ready": "Check whether a workload is ready for a new release.",
        "judge": "Compare the metrics of a new release with those of the old one.",
        "serve": "Serve canary verdicts over HTTP, for Argo Rollouts and Flagger.",
    },
    "Used by the Helm chart": {
        "watchdog": "Revert faults if the agent dies.",
        "health": "Check the agent's or watchdog's health (for Kubernetes probes).",
    },
}
"""The one-line summary of each command in ``simian --help``, grouped in the order in which people adopt them."""

COMMANDS = {name: line for group in GROUPS.values() for name, line in group.items()}
FEATURE_COMMANDS = {
    "test": "simian_army.features.resilience.cli",
    "gameday": "simian_army.features.gameday.cli",
    "day": "simian_army.features.gameday.cli",
    "suggest": "simian_army.features.gameday.cli",
}
"""The package of each command that belongs to a feature."""
NEVER_SUGGESTED = frozenset(
    {"test", "run", "once", "inject", "gameday", "day", "approve", "resume", "leave", "watchdog"}
)
"""The commands that are left out of "did you mean" hints, because running one by mistake could change a cluster."""
SIMILAR = 0.75
"""How similar (0 to 1) a command must be to a mistyped name to appear in a "did you mean" hint."""

OTHER_WORDS = {
    "canary": "judge",
    "cancel": "revert",
    "compare": "judge",
    "dashboard": "console",
    "describe": "why",
    "doctor": "check",
    "dry-run": "plan",
    "events": "audit",
    "explain": "why",
    "gate": "ready",
    "history": "audit",
    "lint": "conform",
    "list": "plan",
    "log": "audit",
    "logs": "audit",
    "pause": "halt",
    "preview": "plan",
    "ps": "status",
    "rollback": "revert",
    "stop": "halt",
    "ui": "console",
    "undertaker": "watchdog",
    "undo": "revert",
    "validate": "check",
}
"""Maps command names from other tools to their ``simian`` equivalents, for suggestions."""


class Command(TyperCommand):
    """A command whose usage line shows arguments in upper case (``MONKEY``), not in typer's style (``{monkey}``)."""

    def __init__(self, *args: Any, **settings: Any) -> None:
        super().__init__(*args, **settings)
        for parameter in self.params:
            if parameter.param_type_name == "argument":
                parameter.metavar = parameter.metavar or (parameter.name or "").upper()

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the command line. The error for a likely mistake names the right option."""
        words = list(args)  # the parser consumes its list
        is_strict = not (ctx.allow_extra_args or ctx.resilient_parsing)
        ctx.allow_extra_args = True
        try:
            extra = super().parse_args(ctx, args)
        except ParserError as error:
            if hint := explain_parser_error(self, error, words):
                ctx.fail(hint)
            raise
        names = [parameter.name for parameter in self.params if parameter.param_type_name == "argument"]
        arguments = [value for name in names if isinstance(value := ctx.params.get(name), str) and value]
        if is_strict and (problem := explain_arguments(self, arguments, extra)):
            ctx.fail(problem)
        return extra

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """List the arguments, and the options by group."""
        write_sections(ctx, formatter)

    def collect_usage_pieces(self, ctx: Any) -> list[str]:
        """Return the parts of the usage line that follow the command name.

        The curly braces that Typer puts around arguments are removed.
        """
        return [piece.strip("{}") for piece in super().collect_usage_pieces(ctx)]


class LazyCommands(TyperGroup):
    """A command group that imports only the command being run, which keeps ``simian --help`` fast."""

    def list_commands(self, ctx: Any) -> list[str]:
        """Return all command names, in the order in which ``--help`` lists them."""
        del ctx
        return list(COMMANDS)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Import the module ``<cmd_name>.py`` and return its command, or None if the name is unknown.

        The module must define either a function named ``cmd_name``, or a Typer ``app`` with subcommands.
        """
        del ctx
        if cmd_name not in COMMANDS:
            return None
        module = import_module(f"{FEATURE_COMMANDS.get(cmd_name, 'simian_army.cli')}.{cmd_name}")
        app = getattr(module, "app", None)
        if app is None:
            app = _new_app()
            app.command(cmd_name, cls=Command)(getattr(module, cmd_name))
        command = typer.main.get_command(app)
        command.name = cmd_name
        collect_configs(command)
        if is_restricted_session():
            from simian_army.actions.allowlist import restrict

            restrict(command, cmd_name)
        return command

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the command line, in which ``-c`` may be followed by all the files that a shell glob matched."""
        return super().parse_args(ctx, with_option_for_each_file(args, COMMANDS))

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Look up the command that the user typed. If it does not exist, fail with a "did you mean" hint.

        The hint never suggests a command that would be dangerous to run by mistake.
        """
        if args[0] not in COMMANDS and not args[0].startswith("-") and not ctx.resilient_parsing:
            ctx.fail(f"Unknown command {args[0]!r}. {_suggestion(args[0])}")
        return super().resolve_command(ctx, args)

    def shell_complete(self, ctx: Any, incomplete: str) -> list[Any]:
        """Complete command names without importing the commands."""
        names = [CompletionItem(name, help=line) for name, line in COMMANDS.items() if name.startswith(incomplete)]
        return [*names, *super(TyperGroup, self).shell_complete(ctx, incomplete)]

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """List the commands by group in the help text, without truncating their summaries."""
        del ctx
        width = max(map(len, COMMANDS))
        for title, commands in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), line) for name, line in commands.items()])


def _suggestion(word: str) -> str:
    if word in OTHER_WORDS:
        return f"Did you mean {OTHER_WORDS[word]}?"
    harmless = [name for name in COMMANDS if name not in NEVER_SUGGESTED]
    return suggest(word, harmless, SIMILAR).capitalize() or "`simian --help` lists all commands."


def _new_app(**settings: Any) -> typer.Typer:
    return typer.Typer(pretty_exceptions_enable=False, rich_markup_mode=None, **{"add_completion": False, **settings})


def _print_version(requested: bool) -> None:  # noqa: FBT001 - typer calls it in this form
    if requested:
        from importlib.metadata import version

        typer.echo(f"simian-army {version('simian-army')}")
        raise typer.Exit


Version = Annotated[
    bool, typer.Option("--version", callback=_print_version, is_eager=True, help="Print the version and exit.")
]


def _exit_with(code: int | None, **_: object) -> None:
    """Exit the process, using the command's return value as the exit code."""
    raise typer.Exit(code or 0)


app = _new_app(
    name="simian",
    cls=LazyCommands,
    no_args_is_help=True,
    add_completion=True,
    result_callback=_exit_with,
    context_settings={
        "help_option_names": ["-h", "--help"],
        "max_content_width": 100,
    },
    epilog="Run `simian COMMAND --help` for help with a command. To enable tab completion, run "
    "`simian --install-completion`, then start a new shell.",
)


@app.callback()
def simian(
    context: typer.Context,
    version: Version = False,
    config: Annotated[
        list[Path] | None,
        typer.Option("-c", "--config", metavar="FILE", help="The configuration file for the command."),
    ] = None,
) -> None:
    """Run a fleet of monkeys that find weaknesses in Kubernetes and AWS before an outage does.

    The chaos monkey evicts pods and stops instances, the latency monkey slows down connections, and the conformity
    monkey reports workloads that would not survive a failure. Faults affect only targets that opt in, guards check each
    one first, and `simian halt` stops everything. To start:

    \b
      simian demo
      simian init --context my-context
      simian inject pod-delete shop/api

    To find and fix a weakness before a monkey does, test one service. This needs no configuration:

    \b
      simian test shop/web --context my-context
      simian test --request /products -- npm start
    """  # noqa: D301 - the backspace character keeps the examples from being rewrapped
    del version
    add_configs(context, config or ())
