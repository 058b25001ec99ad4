"""Inject and end faults in a shop whose ``api`` reads a ConfigMap, and calls ``db`` and the external ``pay``."""

from simian_army.app.queries.coverage import read_coverage
from simian_army.report.coverage import cell_text
from tests.stories.pooled_caller import verdict_of, wait_for
from tests.stories.shop import denials, monkey, run_monkey, skip_time

API = "shop/Deployment/api"
DB = "shop/StatefulSet/db"
CONFIG = "config-fault, params: {key: page}"
EVICT_DB = monkey("evict", "pod-evict", select="{labels: app=db}", callers="true")


def shop_object(kind, name, **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": "shop"}, **fields}


def configure(shop, fault, target, **settings):
    settings = {"hold": "1m", "traffic": "false", "callers": "false"} | settings
    held = monkey("held", fault, select=f"{{names: [{target}]}}", **settings)
    shop.configure(held, EVICT_DB, safety="min_age: 0s", budget="cooldown: 0s, max_percent: 100, concurrent: 5")


def inject(app, name="held", hour=0, only=""):
    fired = run_monkey(app, name, hour, only=only)
    assert fired.taken, denials(fired)
    return fired.run.id


def watched(app):
    """Wait until the only fault's pods have been listed, and return their histories."""
    (fault,) = app.fault_holder.evidence.pods.watched_faults
    histories = fault.histories.values()
    wait_for(app, "the pods", lambda: fault.callers is not None and histories and all(pods.ready for pods in histories))
    return fault.histories


def end(shop, app, run, seconds=60):
    watched(app)
    skip_time(shop, app, seconds)
    return verdict_of(app, run)


def cells(app, fault):
    """Return the coverage of each workload that counts as tested."""
    return {row.id: cell_text(row.cells[fault]) for row in read_coverage(app).workloads if row.is_tested}
