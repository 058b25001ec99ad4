"""``simian init``: write a starter configuration."""

from __future__ import annotations

import json
import secrets
import shlex
from base64 import b64encode
from contextlib import closing
from pathlib import Path
from string import Template
from typing import TYPE_CHECKING, Annotated

import typer

from simian_army.cli.common.options import DEFAULT_CONFIG, ConfigFile
from simian_army.cli.common.output import command, note, say
from simian_army.core.clock import SystemClock
from simian_army.core.errors import ConfigError, Conflict, Forbidden, Refused, UsageError
from simian_army.core.printed_commands import Destination, set_destination, simian
from simian_army.core.resilience import LOST_JOBS
from simian_army.core.text import quoted
from simian_army.platforms.kubernetes.settings import IN_CLUSTER, KUBE_SYSTEM, ClusterSettings, own_namespace

if TYPE_CHECKING:
    from simian_army.core.ports.kubernetes import SecretsPort

TEMPLATE = Template("""\
# Simian Army configuration. In a dry run, tests and faults are planned, checked and logged, but change nothing.
fleet: my-fleet                # any name; it labels everything that Simian Army writes
dry_run: $dry_run
timezone: UTC                  # for schedules and blackouts, for example Europe/Berlin
ledger: sqlite:///simian.db
key: $${file:simian.key}        # signs the ledger and fault annotations or tags; back it up, and do not commit it
platforms:
  kubernetes:
    $context # as in `kubectl config get-contexts`, or in-cluster
    $cluster_uid # required when dry_run is false; `simian check` prints it
    namespaces: ["*"]          # names or patterns; prefix one with ! to exclude it
  # aws: {regions: [eu-west-1], accounts: ["123456789012"]}    # instances opt in with a tag
  # toxiproxy: {endpoints: ["http://127.0.0.1:8474"], opt_in: [shop-*]}
safety:
  blackouts:                   # no faults at these times
    - {weekdays: [sat, sun]}
    - {daily: "17:00-09:00"}
  budget: {concurrent: 3, per_day: 20, per_group: 1, max_percent: 34, cooldown: 1h}
  min_age: 0s
  protected: [kube-system, kube-public, kube-node-lease]
monkeys:
  # Test each opted-in workload on an extra pod that gets no traffic, as `simian test` does.
  # A test pod can lose real jobs, so switch off queue consumers when SIMIAN_TEST=1 is set. To opt in:
  #   $kubectl -n NAMESPACE label deployment NAME simian-army/resilience=enabled
  # - {name: tests, use: resilience, on: kubernetes, schedule: {every: 30m}}
  # Every 2 hours, evict one pod of a workload that has opted in. To opt in:
  #   $kubectl -n NAMESPACE label deployment NAME simian-army/chaos=enabled
  - name: pods
    use: chaos
    on: kubernetes
    schedule: {every: 2h}
    with: {fault: pod-evict, mode: {fixed: 1}}
    # traffic: true            # from inside the cluster, send requests to the workload's Service; errors fail the run
    #   $kubectl -n NAMESPACE annotate deployment NAME simian-army/request=/PATH
  # Read-only. Reports workloads that would not survive a fault, such as those with a single replica
  - {name: rules, use: conformity, on: kubernetes, schedule: {cron: "0 8 * * mon-fri"}}
# Notifications when a fault starts or fails; `simian check --notify` sends a test message
# notices:
#   - {use: apprise, on: [injected, judged, stuck, halted, pending], with: {urls: ["$${env:SLACK_URL}"]}}
""")
COMMENT_COLUMN = 26
"""The width of the cluster's settings in ``TEMPLATE``, which aligns their comments with the others."""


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
    live: Annotated[
        bool,
        typer.Option("--live", help="Write `dry_run: false`, so that tests and faults really run. Requires --context."),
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
    """Create a commented configuration file and a fleet key. Existing files are never overwritten."""
    _check_options(context, live=live, key_secret=key_secret)
    if key_secret:
        from simian_army.monitoring import log

        log.configure()
        name, _, field = key_secret.partition("/")
        note(_write_to_secret(name, field or "key", copy_in))
        return
    set_destination(Destination(config))  # the commands that are printed below name this file
    key = config.parent / "simian.key"
    for file in (config, key):
        if file.exists():
            raise UsageError(f"{file} already exists; move it, or use -c to specify a file in another directory")
    text = _starter_config(context, live=live)
    try:
        config.parent.mkdir(parents=True, exist_ok=True)
        key.touch(mode=0o600)
        key.write_text(secrets.token_hex(32) + "\n")
        config.write_text(text)
    except OSError as error:
        for file in (config, key):  # a leftover file would make the next attempt fail
            if file.is_file():
                file.unlink()
        raise UsageError(f"cannot write {config} and {key}: {error.strerror}; neither was created") from error
    say(f"wrote {config} and {key} (mode 0600)")
    _print_next_steps(config, context, live=live)


def _check_options(context: str | None, *, live: bool, key_secret: str) -> None:
    if context is not None and not (context.strip() and context.isprintable()):
        raise UsageError(f"--context {quoted(context)} is not a name from `kubectl config get-contexts`")
    if key_secret and (context or live):
        raise UsageError("--key-secret writes no configuration, so it cannot be combined with --context or --live")
    if live and not context:
        raise UsageError("--live requires --context NAME, because a live configuration must identify its cluster")


def _starter_config(context: str | None, *, live: bool) -> str:
    """Return the text of the configuration. Without a context, it has placeholders for the cluster."""
    # JSON strings are valid YAML, and keep a name such as `123` or `no` a string.
    context_line = f"context: {json.dumps(context) if context else 'my-context'}"
    uid_line = f"cluster_uid: {json.dumps(_read_cluster_uid(context))}" if context else "# cluster_uid: ..."
    return TEMPLATE.substitute(
        dry_run=json.dumps(not live),
        context=context_line.ljust(COMMENT_COLUMN),
        cluster_uid=uid_line.ljust(COMMENT_COLUMN),
        kubectl=_kubectl(context or "my-context"),
    )


def _read_cluster_uid(context: str) -> str:
    """Return the UID of the context's cluster.

    Raises:
        UsageError: the context cannot be used.
        Refused: the user may not read the UID.
        PlatformError: the cluster is unreachable.
    """
    from simian_army.platforms.kubernetes.halts import HaltAnnotations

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


def _print_next_steps(config: Path, context: str | None, *, live: bool) -> None:
    if not context:
        say(f"Next, set `platforms.kubernetes.context` in {config} to a name from `kubectl config get-contexts`. Then:")
        command(simian("check"))
        command(simian("plan"))
        return
    if live:
        say(f"Tests and faults will really run in {context}, on workloads that have opted in.")
    else:
        say(f"Nothing in {context} changes until you set `dry_run: false` in {config}.")
    say("Next, check the connection and your permissions:")
    command(simian("check"))
    say(f"Then opt a Deployment in, and {'test it' if live else 'preview its tests'}. {LOST_JOBS}")
    command(f"{_kubectl(context)} -n NAMESPACE label deployment NAME simian-army/resilience=enabled")
    command(simian("test NAMESPACE/NAME"))


def _kubectl(context: str) -> str:
    return "kubectl" if context == IN_CLUSTER else f"kubectl --context {shlex.quote(context)}"


def _write_to_secret(name: str, field: str, copy_in: str) -> str:
    from simian_army.platforms.kubernetes.platform import Kubernetes

    cluster = Kubernetes.connect(ClusterSettings(context=IN_CLUSTER))
    try:
        return write_key(cluster.secrets(), own_namespace(), name, field, copy_in)
    finally:
        cluster.close()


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
