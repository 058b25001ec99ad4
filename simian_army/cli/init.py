"""``simian init``: write a starter configuration."""

import secrets
import shlex
from base64 import b64encode
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simian_army.cli.common.starter_config import Account, Cluster, is_placeholder, starter_config
from simian_army.config.platforms import AWS_REGION
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import ConfigError, Conflict, Forbidden, Refused, UsageError
from simian_army.core.util.printed_commands import Destination, set_destination, simian
from simian_army.core.util.text import quoted
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER, KUBE_SYSTEM, ClusterSettings, own_namespace
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile
from simian_army.terminal.output import command, note, say

if TYPE_CHECKING:
    from simian_army.core.plugins.ports.kubernetes import SecretsPort

PRIVATE_FILES = (b"simian.key*", b"simian.db*")
"""The key can forge the fleet's records, and the ledger's files hold the values that faults have replaced."""


def init(
    *,
    context: Annotated[
        str | None,
        typer.Option(
            "--context",
            metavar="NAME",
            help="Fill in this kubeconfig context, and the UID of its cluster. Nothing in the cluster is changed.",
        ),
    ] = None,
    aws_region: Annotated[
        str | None,
        typer.Option(
            "--aws-region",
            metavar="REGION",
            help="Write monkeys for this AWS region, in the account of your current credentials. Nothing in the "
            "account is changed.",
        ),
    ] = None,
    live: Annotated[
        bool,
        typer.Option(
            "--live", help="Let the scheduled monkeys inject real faults too. Requires --context or --aws-region."
        ),
    ] = False,
    config: ConfigFile = DEFAULT_CONFIG,
    key_secret: Annotated[
        str,
        typer.Option(
            "--key-secret",
            metavar="NAME/KEY",
            help="Store the fleet key in this Secret instead of creating files. Use this option only inside a pod.",
        ),
    ] = "",
    copy_in: Annotated[
        str,
        typer.Option(
            "--copy-in",
            metavar="NAMESPACE",
            help="Back up the fleet key to a Secret in this namespace. If a backup exists, reuse that key.",
        ),
    ] = "",
) -> None:
    """Create a commented configuration file with a chaos and a conformity monkey, and a fleet key.

    The configuration is for Kubernetes, for AWS, or for both. Faults that you inject by hand are real, but scheduled
    monkeys start in dry-run mode. Without --context or --aws-region, the file is a placeholder, which either option
    replaces unless you have edited it. Other files, including the key, are never overwritten. The key and the
    ledger are added to .gitignore.
    """
    _check_options(context, aws_region, live=live, key_secret=key_secret)
    if key_secret:
        from simian_army.monitoring import log

        log.configure()
        name, _, field = key_secret.partition("/")
        note(_write_to_secret(name, field or "key", copy_in))
        return
    set_destination(Destination(config))  # the commands that are printed below name this file
    key = config.parent / "simian.key"
    may_replace = bool(context or aws_region) and _has_placeholder(config)
    for file in (config, key):
        if file.exists() and not may_replace:
            raise UsageError(f"{file} already exists; move it, or use -c to specify a file in another directory")
    account = Account(_read_account_id(aws_region), aws_region) if aws_region else None
    cluster = Cluster(context, _read_cluster_uid(context)) if context else None
    if cluster or account:
        _write_files(config, key, starter_config(cluster, account, live=live))
        _print_next_steps(config, cluster, account, live=live)
    else:
        _write_files(config, key, starter_config(Cluster(), None, live=False))
        _print_contexts(config)


def _has_placeholder(config: Path) -> bool:
    with suppress(OSError):
        return config.is_file() and is_placeholder(config.read_bytes())
    return False


def _write_files(config: Path, key: Path, text: str) -> None:
    """Write the configuration, and a fleet key unless one exists. Keep the key and the ledger out of git."""
    gitignore = config.parent / ".gitignore"
    new_files = [file for file in (config, key, gitignore) if not file.exists()]
    try:
        config.parent.mkdir(parents=True, exist_ok=True)
        _ignore_private_files(gitignore)
        if key in new_files:
            key.touch(mode=0o600)
            key.write_text(secrets.token_hex(32) + "\n")
        config.write_text(text)
    except OSError as error:
        for file in new_files:  # a leftover file would make the next attempt fail
            if file.is_file():
                file.unlink()
        raise UsageError(f"cannot write {error.filename or config}: {error.strerror}; no file was created") from error
    say(f"wrote {config} and {key} (mode 0600)" if key in new_files else f"wrote {config}, and kept the key in {key}")
    say(f"{gitignore} lists the key and the ledger")


def _ignore_private_files(gitignore: Path) -> None:
    """Append the patterns in ``PRIVATE_FILES`` that the file lacks."""
    content = gitignore.read_bytes() if gitignore.exists() else b""
    missing = [pattern for pattern in PRIVATE_FILES if pattern not in content.splitlines()]
    if missing:
        line_break = b"\n" if content and not content.endswith(b"\n") else b""
        with gitignore.open("ab") as file:
            file.write(line_break + b"\n".join(missing) + b"\n")


def _check_options(context: str | None, aws_region: str | None, *, live: bool, key_secret: str) -> None:
    if context is not None and not (context.strip() and context.isprintable()):
        raise UsageError(f"--context {quoted(context)} is not a name from `kubectl config get-contexts`")
    if aws_region is not None and not AWS_REGION.fullmatch(aws_region):
        raise UsageError(f"--aws-region {quoted(aws_region)} is not an AWS region: use a value such as eu-west-1")
    if key_secret and (context or aws_region or live):
        raise UsageError(
            "--key-secret writes no configuration, so it cannot be combined with --context, --aws-region or --live"
        )
    if live and not (context or aws_region):
        raise UsageError(
            "--live requires --context NAME or --aws-region REGION, because a live configuration must identify its "
            "cluster or account"
        )


def _read_account_id(region: str) -> str:
    """Return the ID of the AWS account that the user's credentials belong to.

    Raises:
        UsageError: the user's AWS configuration or credentials cannot be used.
        PlatformError: AWS is unreachable.
    """
    from simian_army.platforms.aws.auth import logins
    from simian_army.platforms.aws.settings import AwsSettings

    try:
        (login,) = logins(AwsSettings(regions=(region,)), SystemClock())
    except ConfigError as error:  # it names a file that does not exist yet
        mistake = error.mistakes[0]
        raise UsageError(f"--aws-region: {mistake.message}; {mistake.suggestion}") from error
    try:
        with closing(login):
            return login.account
    except Forbidden as error:
        raise UsageError(
            f"--aws-region: {error}. Until there is a configuration, select a profile with AWS_PROFILE=NAME"
        ) from error


def _read_cluster_uid(context: str) -> str:
    """Return the UID of the context's cluster.

    Raises:
        UsageError: the context cannot be used.
        Refused: the user may not read the UID.
        PlatformError: the cluster is unreachable.
    """
    from simian_army.platforms.kubernetes.records.halts import HaltAnnotations

    try:
        with closing(HaltAnnotations.connect(ClusterSettings(context=context), SystemClock())) as cluster:
            uid = cluster.namespace_uid(KUBE_SYSTEM)
    except ConfigError as error:  # it names a file that does not exist yet
        mistake = error.mistakes[0]
        raise UsageError(f"--context: {mistake.message}; {mistake.suggestion}") from error
    except Forbidden as error:
        test = shlex.join(["simian", "test", "NAMESPACE/NAME", "--context", context])
        raise Refused(
            f"you may not get namespace {KUBE_SYSTEM} in context {context}, and its UID identifies the cluster; ask "
            f"for that permission, or run `{test}`, which needs no configuration"
        ) from error
    if not uid:
        raise UsageError(f"--context {context} is not a Kubernetes cluster: it has no namespace {KUBE_SYSTEM}")
    return uid


def _print_contexts(config: Path) -> None:
    from simian_army.platforms.kubernetes.api.auth import context_names

    say(f"{config} is a placeholder: it names no cluster, and injects no faults.")
    say("For AWS, run the command again with --aws-region REGION.")
    commands = list(filter(None, (simian("init --context {}", name) for name in context_names())))
    if commands:
        say("For Kubernetes, choose one of your kubeconfig's contexts:")
    else:
        say("No kubeconfig context was found. For Kubernetes, log in to your cluster or set KUBECONFIG, and then run:")
    for text in commands or [simian("init --context CONTEXT")]:
        command(text)


def _print_next_steps(config: Path, cluster: Cluster | None, account: Account | None, *, live: bool) -> None:
    if live:
        say("Both scheduled faults and those that you inject by hand are real, on targets that have opted in.")
    else:
        say("Faults that you inject by hand are real, on targets that have opted in.")
        say(f"Scheduled faults are dry runs, until you set `dry_run: false` on their monkey in {config}.")
    if cluster:
        say("Next, delete one pod of a Deployment. If it has not opted in, the command shows how:", hang=0)
        command(simian("inject pod-delete NAMESPACE/NAME"))
    elif account:
        say("Next, opt in an Auto Scaling group:")
        command(account.opt_in_command)


def _write_to_secret(name: str, field: str, copy_in: str) -> str:
    from simian_army.platforms.kubernetes.platform import Kubernetes

    with closing(Kubernetes.connect(ClusterSettings(context=IN_CLUSTER))) as cluster:
        return write_key(cluster.secrets(), own_namespace(), name, field, copy_in)


def write_key(port: SecretsPort, namespace: str, name: str, field: str, copy_in: str = "") -> str:
    """Store the fleet key in a Secret, unless the Secret already has one. Return a message for the user.

    If ``copy_in`` is given, the key is backed up in that namespace. The backup matters if the fleet's namespace is
    deleted while faults are active: a reinstalled agent needs the same key to recognise those faults as its own.

    Raises:
        UsageError: the Secret does not exist.
        PlatformError, Refused: the Secret cannot be read or changed.
    """
    place = f"the Secret {namespace}/{name}"
    secret = port.get_secret(namespace, name)
    if secret is None:
        raise UsageError(f"{place} does not exist: the Helm chart should have created it")
    copy = port.get_secret(copy_in, name) if copy_in else None
    written, copied = ((found or {}).get("data", {}).get(field) for found in (secret, copy))
    key = written or copied or b64encode(secrets.token_hex(32).encode()).decode()
    try:
        if copy_in and copy is None:
            port.create_secret(copy_in, {"kind": "Secret", "metadata": {"name": name}, "data": {field: key}})
        if not written:
            version = {"resourceVersion": secret["metadata"]["resourceVersion"]}
            port.patch_secret(namespace, name, {"metadata": version, "data": {field: key}})
    except Conflict:  # another process wrote a key first
        return write_key(port, namespace, name, field, copy_in)
    if written:
        return f"{place} already contains a fleet key"
    return f"wrote {'the previous fleet key' if copied else 'a new fleet key'} to {place}"
