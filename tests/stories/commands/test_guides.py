"""The one-page guides work as written, on embedded clusters."""

import json
import threading
from collections import Counter
from collections.abc import Iterator
from datetime import date
from pathlib import Path
from typing import Any

import pytest
import yaml

from simian_army.config.yaml_text import parse
from tests.docs.guides import UID, blocks, commands, go_live, label, name_contexts, simian
from tests.monitoring.notifications.receiver import receiver
from tests.stories.pooled_caller import DELAY, PooledCaller, shorten_waits
from tests.stories.shop import EVICT_PODS, KEY, Shop, open_shop, workload
from tests.stub_server import Reply, serving
from tools.command import run_simian

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(shop: Shop) -> Shop:
    """The shop as `my-context`, after `simian init`."""
    name_contexts(shop.folder, {"my-context": shop})
    shop.config.unlink()
    simian(["simian", "init"], shop.folder)
    return shop


@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
def test_daily_evictions(cluster: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    guide = "guides/schedule.md"
    cluster.change("Service", "web", {"spec": {"clusterIP": "None"}})  # its invented address must get no requests
    services = [f"service-{number}" for number in range(4)]
    opt_in, opt_out, _route, check, plan, once = commands(guide)
    cluster.create(*(workload("Deployment", name, {}, replicas=3) for name in services))
    label(cluster, opt_in)
    label(cluster, opt_out)
    simian(["simian", "init", "--context", "my-context"], cluster.folder)
    config = parse(cluster.config, cluster.config.read_text())[0] | parse(cluster.config, blocks(guide, "yaml")[0])[0]
    config["notices"] = [{"use": "apprise", "on": ["injected", "judged"], "with": {"urls": ["${env:SLACK_URL}"]}}]
    cluster.config.write_text(yaml.safe_dump(config))
    with receiver() as slack:
        monkeypatch.setenv("SLACK_URL", slack.url())
        simian([*check, "--notify"], cluster.folder)
        assert len(slack.got) == 1

        runs = json.loads(simian([*plan, "--json"], cluster.folder).stdout)["fires"]
        evictions = Counter((run["at"][:10], fault["group"]) for run in runs for fault in run["faults"])
        whole_days = sorted({run["at"][:10] for run in runs})[1:-1]
        working_days = [day for day in whole_days if date.fromisoformat(day).weekday() < 5]
        groups = ["shop/DaemonSet/log-agent", *(f"shop/Deployment/{name}" for name in ("web", "search", *services))]
        assert {key: count for key, count in evictions.items() if key[0] in whole_days} == {
            (day, group): 1 for day in working_days for group in groups
        }

        config["monkeys"][0]["dry_run"] = False
        go_live(cluster, config, cluster.config)
        simian(once, cluster.folder)
        assert cluster.evictions() == 1
        assert ["shop/web-" in message["title"] for message in slack.got[1:]] == [True]


@pytest.fixture
def slowed_page(cluster: Shop, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The URL of a page that is slow while the proxy pods add their delay."""
    shorten_waits(monkeypatch)

    def respond(_request: object) -> Reply:
        threading.Event().wait(DELAY if PooledCaller(cluster).state() == "slow" else 0)
        return Reply(200)

    with serving(respond) as server:
        yield server.url


def test_latency_game_day(cluster: Shop, slowed_page: str) -> None:
    guide = "guides/game-days.md"
    _dry_run, _run, _suggest, allow_latency, allow_chaos, run, *_ = commands(guide)
    day = blocks(guide, "yaml")[1]
    kubernetes = {"context": "my-context", "namespaces": ["shop"], "proxy_pods": {"sidecar": "simian-army:0.2.0"}}
    installed = {"fleet": "shop", "key": KEY, "platforms": {"kubernetes": kubernetes}}  # as the chart does
    go_live(cluster, installed | {"safety": {"waivable": ["cooldown"]}}, cluster.config)
    label(cluster, allow_latency)
    label(cluster, allow_chaos)
    day = day.replace("https://shop.example/health", slowed_page)
    day = day.replace("within: 2s", "within: 10s")  # the page shares this process, which a busy machine can stall
    (cluster.folder / "day.yaml").write_text(day)
    simian([*run, "--dry-run"], cluster.folder)
    assert cluster.evictions() == 0

    (cluster.folder / "day.yaml").write_text(day.replace("hold: 2m", "hold: 9s").replace("pause: ask", "pause: 0s"))
    done = simian([*run, "--json"], cluster.folder)
    assert [step["state"] for step in json.loads(done.stdout)["steps"]] == ["done", "done"]
    assert cluster.get("Service", "web")["spec"]["selector"] == {"app": "web"}
    assert cluster.evictions() == 1
    assert (cluster.folder / "report.html").exists()


@pytest.mark.real_date
def test_pytest_recipe_passes_only_after_a_real_eviction(cluster: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    guide = "guides/ci.md"
    monkeypatch.setenv("SIMIAN_KEY", KEY)
    monkeypatch.chdir(cluster.folder)
    config = parse(cluster.config, blocks(guide, "yaml")[0])[0]
    go_live(cluster, config, cluster.config)
    recipe: dict[str, Any] = {}
    exec(blocks(guide, "python")[0], recipe)

    recipe["test_web_survives_an_eviction"]()
    assert cluster.evictions() == 1

    cluster.config.write_text(yaml.safe_dump(config | {"dry_run": True, "safety": {"budget": {"cooldown": "0s"}}}))
    with pytest.raises(AssertionError):
        recipe["test_web_survives_an_eviction"]()


def test_many_clusters_are_halted_and_resumed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    guide = "guides/cluster.md"
    *_, halt, revert, status, resume, status_in_pod = commands(guide, tmp_path)
    with open_shop(tmp_path) as eu, open_shop(tmp_path) as us:
        shops = {"eu": eu, "us": us}
        monkeypatch.setenv("KUBECONFIG", str(name_contexts(tmp_path, shops)))
        for name, shop in shops.items():
            shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "simian-army"}})
            config = parse(tmp_path, blocks(guide, "yaml")[0])[0]["config"]
            config["platforms"]["kubernetes"]["context"] = name
            config |= {"fleet": f"shop-{name}", "key": UID, "ledger": f"sqlite:///{name}.db"}  # as the chart does
            go_live(shop, config | {"halt": {"namespace": "simian-army"}}, tmp_path / f"{name}.yaml")
            local = tmp_path / "fleets" / f"{name}.yaml"
            uid = config["platforms"]["kubernetes"]["cluster_uid"]
            local.write_text(local.read_text().replace(UID, uid))

        def exit_codes(*options: str) -> list[int]:
            return [run_simian("once", "pods", *options, "-c", f"{one}.yaml", cwd=tmp_path).returncode for one in shops]

        simian(halt, tmp_path)
        assert exit_codes() == [3, 3]
        simian(revert, tmp_path)
        assert simian(status, tmp_path).stdout.count("incident 7") == 2
        simian(resume, tmp_path)
        assert exit_codes("--dry-run") == [0, 0]
        monkeypatch.setenv("SIMIAN_CONFIG", "eu.yaml")
        simian(status_in_pod, tmp_path)
        assert (eu.evictions(), us.evictions()) == (0, 0)


def test_coverage(shop: Shop) -> None:
    guide = "guides/report.md"
    summarise, table, set_owner, by_owner, share, enforce = commands(guide)
    shop.configure(EVICT_PODS)
    simian(["simian", "once", "pods", "--target", "shop/web"], shop.folder)
    label(shop, set_owner)

    printed = [line.split() for line in simian(table, shop.folder).stdout.splitlines()]
    for line in blocks(guide, "text")[0].removesuffix("...\n").splitlines():
        assert line.split() in printed
    assert "shop/checkout" not in simian(by_owner, shop.folder).stdout
    simian(share, shop.folder)
    assert "Not tested: shop/checkout." in (shop.folder / "coverage.html").read_text()
    simian(enforce, shop.folder)
    simian(summarise, shop.folder)
    assert "shop/web" in (shop.folder / "quarter.html").read_text()
