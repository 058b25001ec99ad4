"""Compare the `preemption` guard with the real scheduler, on generated placements with required spreads.

To compare more placements and list the needless denials, run `PLACEMENTS=120 pytest -s -m slow` on this file.
"""

import os
from collections import defaultdict

import pytest

from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from tests.real.cluster import placements
from tests.stories.shop import monkey, run_monkey
from tools.cluster.fleet import FleetOptions, fleet

pytestmark = pytest.mark.slow

SLICE = [9, 12, 16, 27, 42]  # a rule that ignores the emptiest domain gets each of these wrong
SEEDS = range(int(os.environ.get("PLACEMENTS", "0"))) or SLICE


def is_allowed(cluster, folder, placement):
    """Return the `preemption` guard's decision in a dry run."""
    made = fleet(cluster, folder, FleetOptions(namespaces=placement.name))
    settings = made.config.read_text().replace("safety:", "safety:\n  min_age: 0s")
    made.config.write_text(f"{settings}  - {monkey('trial', placement.fault)}\n")
    if placement.fault == "pod-evict":
        (target,) = placements.evicted_pods(cluster, placement)
    else:
        target = cluster.admin.get(f"/api/v1/nodes/{placement.nodes[0].name}")

    with open_context(read_config(made.config)) as context, build_app(context, dry_run=True) as app:
        context.lease.acquire()
        run = run_monkey(app, "trial", only=target["metadata"]["uid"])
    (checked,) = run.taken or run.denied
    (decision,) = [decision for decision in checked.decisions if decision.guard == "preemption"]
    return decision.allowed


def test_no_allowed_eviction_preempts_an_opted_out_pod(real_cluster, tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(real_cluster.kubeconfig))
    seeds = defaultdict(list)
    for seed in SEEDS:
        placement = placements.generate(seed)
        try:
            placements.create(real_cluster, placement)
            decision = "allowed" if is_allowed(real_cluster, tmp_path / placement.name, placement) else "denied"
            effect = "preempted" if placements.preempts(real_cluster, placement) else "harmless"
        finally:
            placements.remove(real_cluster, placement)
        seeds[decision, effect].append(seed)

    for (decision, effect), found in sorted(seeds.items()):
        print(f"{decision}, {effect}: {len(found)} of {len(SEEDS)} (seeds {found})")
    assert seeds["allowed", "preempted"] == []
    assert seeds["allowed", "harmless"]
    assert seeds["denied", "preempted"]
