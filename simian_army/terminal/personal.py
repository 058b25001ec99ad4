"""Choose between the user's configuration and the generated one, for the commands that accept ``--context``."""

import os
import re
import shlex
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simian_army.core.model.resilience.addresses import parse_dependency
from simian_army.core.model.resilience.routes import mask_request
from simian_army.core.util.errors import ConfigError, UsageError
from simian_army.core.util.printed_commands import CONTEXT
from simian_army.core.util.text import quoted
from simian_army.terminal import output
from simian_army.terminal.fleets import config_files
from simian_army.terminal.options import DEFAULT_CONFIG, parse_option

if TYPE_CHECKING:
    from simian_army.app.resilience.personal import PersonalOptions
    from simian_army.config.load import LoadedConfig

ONLY_YOURS = "This covers only the tests that you ran without a configuration, not those of other users or of a fleet."
NEEDS_FLEET = (
    "halt, resume and status need the fleet's configuration (-c FILE), because a kubeconfig context alone reaches no "
    "agent. To stop your own test, press Ctrl-C or run `simian revert --all --context {}`"
)


def _expect_name(context: str | None) -> str | None:
    if context is not None and not context.strip():
        raise UsageError("--context is empty: specify a name from `kubectl config get-contexts`")
    return context


def _reject_context(context: str | None) -> None:
    if context is not None:
        raise UsageError(NEEDS_FLEET.format(shlex.quote(context)))


KubeContext = Annotated[
    str | None,
    typer.Option(
        "--context",
        metavar="NAME",
        callback=_expect_name,
        help="The kubeconfig context. Required without a configuration; otherwise it must match the configured one.",
    ),
]
NoContext = Annotated[str | None, typer.Option("--context", hidden=True, callback=_reject_context)]
"""Explains why a command does not accept ``--context``."""


def config_for_test(config: Path, context: str | None, workload: str, options: PersonalOptions) -> LoadedConfig:
    """Load the user's configuration, or generate one if there is none.

    Raises:
        UsageError: the context is missing, or an option is invalid or conflicts with the configuration.
    """
    from simian_army.app.context import read_config
    from simian_army.app.resilience.personal import generate_config

    if not _is_configured([config]):
        namespace = _namespace_of(workload)
        _check_options(options)
        return generate_config(context or _ask_for_context(), namespace, options)
    loaded = read_config(config)
    _expect_context(loaded, context)
    for option, key, value in (
        ("--image", "resilience.image", options.image),
        ("--external-host", "resilience.external_hosts", options.external_hosts),
        ("--allow-env", "resilience.allow_env", options.allow_env),
        ("--halt-namespace", "halt.namespace", options.halt_namespace),
    ):
        if value:
            raise UsageError(f"{option} cannot override a configuration; set {key} in {config} instead")
    return loaded


def config_paths(paths: Sequence[Path], context: str | None) -> Sequence[Path]:
    """Return the user's configuration files, or else those that were generated for the context's cluster.

    Raises:
        UsageError: the context is missing or conflicts with a configuration, or the user has run no tests there.
    """
    from simian_army.config.load import load_for_revert

    if not _is_configured(paths):
        from simian_army.app.resilience.personal import find_configs

        files = find_configs(context or _ask_for_context())
        output.note(ONLY_YOURS)
        return files
    for file in config_files(paths) if context else ():
        try:
            loaded, _ = load_for_revert(file)
        except ConfigError:
            continue  # the command itself reports it, and continues with the other fleets
        _expect_context(loaded, context)
    return paths


def expect_config_for_halt(paths: Sequence[Path]) -> None:
    """Raise a ``UsageError`` that shows how to stop a fleet if there is no configuration."""
    if _is_configured(paths):
        return
    kubectl = f"kubectl --context {CONTEXT} -n simian-army"
    raise UsageError(
        f"nothing was halted, because there is no {DEFAULT_CONFIG} here. Name the fleet's configuration: "
        "`simian halt -c FILE`\n"
        "Or halt an in-cluster agent with kubectl (change -n if the agent runs in another namespace):\n"
        f"`{kubectl} create configmap simian-army-halt --from-literal=for=simian`\n"
        f"`{kubectl} annotate --overwrite configmap simian-army-halt simian-army/halt=incident`"
    )


def expect_fleet(loaded: LoadedConfig) -> None:
    """Raise ``UsageError`` for a generated configuration, with which a halt would stop no agent."""
    if loaded.settings.personal:
        raise UsageError(NEEDS_FLEET.format(shlex.quote(_context_of(loaded))))


def _is_configured(paths: Sequence[Path]) -> bool:
    # Compare by identity, because `-c simian.yaml` names a file that must exist.
    return paths[0] is not DEFAULT_CONFIG or os.path.lexists(DEFAULT_CONFIG)


def _context_of(loaded: LoadedConfig) -> str:
    kubernetes = loaded.settings.platforms.kubernetes
    return kubernetes.context if kubernetes else ""


def _expect_context(loaded: LoadedConfig, context: str | None) -> None:
    if context and context != (configured := _context_of(loaded)):
        uses = f"the context {configured}" if configured else "no kubeconfig context"
        raise UsageError(
            f"--context {context} contradicts {loaded.file}, which uses {uses}; omit --context, or pass that "
            "cluster's configuration with -c FILE"
        )


def _ask_for_context() -> str:
    from simian_army.platforms.kubernetes.api.auth import current_context

    current = current_context()
    command = shlex.join(["simian", *without_credentials(sys.argv[1:]), "--context", current or CONTEXT])
    lead = "To use your current context" if current else "With a name from `kubectl config get-contexts`"
    raise UsageError(
        f"there is no {DEFAULT_CONFIG} here, so name the cluster with --context, or a configuration with -c FILE. "
        f"{lead}, run `{command}`"
    )


def without_credentials(words: Sequence[str]) -> Iterator[str]:
    """Yield the words of a command line, with any secrets in their values masked."""
    for previous, word in zip(("", *words), words, strict=False):
        option, equals, value = word.partition("=")
        yield f"{option}={_masked(option, value)}" if equals and option.startswith("--") else _masked(previous, word)


def _masked(option: str, value: str) -> str:
    if option == "--header":
        return f"{value.partition(':')[0]}: VALUE"
    if option == "--request":
        return mask_request(value)
    if option in ("--dependency", "--optional", "--required"):
        _, address = parse_dependency(value)
        return address
    return value


def _namespace_of(workload: str) -> str:
    from simian_army.agent.resilience import namespace_in

    if not (namespace := namespace_in(workload)):
        raise UsageError(f"{quoted(workload)} has no namespace; use the format NAMESPACE/NAME, or add -n NAMESPACE")
    _check("namespace", namespace, _check_namespace)
    return namespace


def _check_options(options: PersonalOptions) -> None:
    from simian_army.config.platforms import check_hosts, check_image
    from simian_army.config.resilience.section import check_variable_names

    _check("--image", options.image, check_image)
    _check("--external-host", options.external_hosts, check_hosts)
    _check("--allow-env", options.allow_env, check_variable_names)
    _check("--halt-namespace", options.halt_namespace, _check_namespace)


def _check(option: str, value: object, check: Callable[[Any], object]) -> None:
    if value:
        parse_option(option, value, check)


def _check_namespace(name: str) -> None:
    from simian_army.config.resilience.personal import NAMESPACE_NAME

    if not re.fullmatch(NAMESPACE_NAME, name):
        raise ValueError(f"{quoted(name)} is not valid; use lower-case letters, digits and hyphens")
