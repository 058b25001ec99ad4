"""Start the servers for ``simian sandbox``, and write the files that other local processes use to connect."""

import json
import os
import secrets
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from string import Template

from simian_army.app.watchdog_process import run_watchdog
from simian_army.config.load import LoadedConfig
from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import Value
from simian_army.embedded.demo_cluster import demo_cluster
from simian_army.embedded.demo_proxies import demo_proxies
from simian_army.embedded.demo_store import JOURNEYS, demo_store
from simian_army.embedded.kube.objects import uid_of
from simian_army.embedded.kube.resources import NAMESPACE
from simian_army.platforms.kubernetes.api.settings import SANDBOX

CONFIG = Template("""\
# The sandbox configuration. The agent reloads it within seconds of a change.
fleet: sandbox
dry_run: false
ledger: sqlite:///simian.db
key: $${file:simian.key}
observe: {listen: ""}
console:
  listen: "127.0.0.1:0"
  start: true
  faults: [pod-delete, pod-evict, rollout-restart, scale-down]
  game_days: [practice.yaml]
platforms:
  kubernetes: {context: $context, server: "$cluster", cluster_uid: $uid}
  toxiproxy: {endpoints: ["$proxies"], opt_in: [shop-*]}
safety:
  budget: {cooldown: 0s, per_day: 1000, max_percent: 50}
${journeys}monkeys:
  # These monkeys run only on request. Try `schedule: {every: 2m}`.
  - name: pods
    use: chaos
    on: kubernetes
    schedule: {manual: true}
    select: {namespaces: [shop], labels: "app!=checkout"}
    with: {fault: pod-evict}
    steady_state: [{http: "$shop/", status: 200, within: 5s}]
  - name: checkout
    use: chaos
    on: kubernetes
    schedule: {manual: true}
    select: {labels: app=checkout}
    with: {fault: pod-evict}
  - name: nodes
    use: chaos
    on: kubernetes
    schedule: {manual: true}
    hold: 2m
    with: {fault: node-cordon}
  - name: slow
    use: latency
    on: toxiproxy
    schedule: {manual: true}
    hold: 2m
    with: {latency: 150}
    steady_state: [{http: "$shop/", status: 200, within: 5s}]
  - name: rules
    use: conformity
    on: kubernetes
    schedule: {manual: true}
    select: {namespaces: [shop]}
""")

PRACTICE = Template("""\
name: "Practice: the shop survives a slow connection and the loss of a pod"
steady_state:
  - {http: "$shop/", status: 200, within: 500ms}
  - {workload: shop/web, ready: 3}
steps:
  - name: The shop's responses are delayed by 150 ms
    monkey: slow
    target: shop-web
    hold: 20s
    pause: ask
  - name: One of the shop's pods is evicted
    monkey: pods
    target: shop/web
    pause: 5s
  - name: The checkout is protected by its disruption budget
    monkey: checkout
    expect: denied
""")


class Sandbox(Value):
    """The paths of a sandbox's files. They are in a new temporary folder, which remains after the sandbox stops."""

    config: Path
    kubeconfig: Path
    log: Path


@contextmanager
def open_sandbox() -> Iterator[Sandbox]:
    """Run the demo cluster and proxies on free ports, and point KUBECONFIG at the sandbox while they run.

    Raises:
        UsageError: the sandbox's temporary files, such as its kubeconfig, cannot be written.
    """
    with demo_cluster() as cluster, demo_store(cluster), demo_proxies() as proxies:
        uid = uid_of(cluster.cluster.get(NAMESPACE, "", "kube-system"))
        try:
            sandbox = _write_files(
                context=SANDBOX, cluster=cluster.url, uid=uid, proxies=proxies.url, shop=proxies.front
            )
        except OSError as error:
            raise UsageError(f"cannot write the sandbox files: {error}; set TMPDIR to a writable directory") from error
        with _only_kubeconfig(sandbox.kubeconfig):
            yield sandbox


@contextmanager
def watchdog_in_thread(loaded: LoadedConfig) -> Iterator[None]:
    """Run the watchdog in a thread so that it stops with the sandbox.

    A separate process would keep trying to reach the sandbox's servers after the sandbox was killed.
    """
    with run_watchdog(loaded, until_idle=False) as watchdog, ThreadPoolExecutor(1) as thread:
        thread.submit(watchdog.run)
        try:
            yield
        finally:
            watchdog.stopping.set()


def _write_files(**values: str) -> Sandbox:
    folder = Path(tempfile.mkdtemp(prefix="simian-sandbox-"))  # only its owner can read it
    sandbox = Sandbox(folder / "simian.yaml", folder / "kubeconfig", folder / "agent.log")
    (folder / "simian.key").touch(mode=0o600)
    (folder / "simian.key").write_text(secrets.token_hex(32))
    sandbox.config.write_text(CONFIG.substitute(values, journeys=JOURNEYS))
    (folder / "practice.yaml").write_text(PRACTICE.substitute(values))
    sandbox.kubeconfig.write_text(_kubeconfig(values["cluster"]))
    return sandbox


def _kubeconfig(url: str) -> str:
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": SANDBOX,
        "contexts": [{"name": SANDBOX, "context": {"cluster": SANDBOX, "user": SANDBOX, "namespace": "shop"}}],
        "clusters": [{"name": SANDBOX, "cluster": {"server": url}}],
        "users": [{"name": SANDBOX, "user": {}}],
    }
    return json.dumps(kubeconfig, indent=2) + "\n"


@contextmanager
def _only_kubeconfig(file: Path) -> Iterator[None]:
    before = os.environ.get("KUBECONFIG")
    os.environ["KUBECONFIG"] = str(file)
    try:
        yield
    finally:
        del os.environ["KUBECONFIG"]
        os.environ.update({} if before is None else {"KUBECONFIG": before})
