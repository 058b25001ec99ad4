"""The sandbox's store, for taking its services away. Visits come twenty times as fast as usual.

Its ``frontend`` calls ``basket``, which calls ``payment`` and ``email``. An order needs all but ``email``.
"""

import json
from contextlib import contextmanager
from dataclasses import dataclass

import yaml

from simian_army.app import journey_traffic
from simian_army.embedded import demo_store
from simian_army.embedded.kube.request import Request
from simian_army.measuring import sampling
from tests.stories.shop import Shop
from tools.command import run_simian

OUTAGE_LABEL = "simian-army/chaos.service-outage"


@dataclass
class Store:
    shop: Shop

    def configure(self, *monkeys, journey=None, others=None, **settings):
        """Configure the journey ``order`` with these keys, and ``others``. The budget has its defaults."""
        order = yaml.safe_load(demo_store.JOURNEYS)["journeys"]["order"] | {"outages": True}
        order["steps"] = [step | {"within": "1m"} for step in order["steps"]]
        journeys = {name: order | keys for name, keys in {"order": journey or {}, **(others or {})}.items()}
        self.shop.configure(*monkeys, more=f"journeys: {json.dumps(journeys)}", **{"budget": ""} | settings)

    def change(self, name, change, kind="deployment"):
        path = {
            "deployment": f"/apis/apps/v1/namespaces/store/deployments/{name}",
            "service": f"/api/v1/namespaces/store/services/{name}",
            "namespace": f"/api/v1/namespaces/{name}",
        }[kind]
        headers = {"content-type": "application/merge-patch+json"}
        status, response = self.shop.server.answer(Request("PATCH", path, json.dumps(change).encode(), headers))
        assert status == 200, response
        assert self.shop.server.settle(60)

    def label(self, name, key=OUTAGE_LABEL, value="enabled", kind="deployment"):
        self.change(name, {"metadata": {"labels": {key: value}}}, kind)

    def replicas(self, name):
        return self.shop.get("Deployment", name)["spec"]["replicas"]

    def run(self, *words):
        return run_simian(*words, cwd=self.shop.folder, COLUMNS="500")


@contextmanager
def open_store(shop, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    monkeypatch.setattr(journey_traffic, "VISIT_RATE", 20)
    monkeypatch.setattr(journey_traffic.STALLS.__class__, "read", lambda _: 0.0)
    with demo_store.demo_store(shop.server):
        store = Store(shop)
        store.configure()
        yield store
