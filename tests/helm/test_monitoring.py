"""The objects that the chart creates for the Prometheus Operator and Grafana."""

import json
import re
from functools import cache
from typing import Any

import fastjsonschema
import pytest
import yaml

from tests.helm.chart import CHART, FULL, Helm, of_kind
from tests.helm.metrics_values import TOKEN, values
from tools.cluster import build

MONITORS = ("PodMonitor", "ServiceMonitor")


@cache
def schemas() -> dict[str, Any]:
    """Return the schema of each kind that the Prometheus operator defines. It allows known fields only."""
    definitions = yaml.load_all(build.definitions().read_text(), yaml.CSafeLoader)
    found = [one["spec"] for one in definitions if one and one["spec"]["group"] == "monitoring.coreos.com"]
    return {one["names"]["kind"]: _strict(one["versions"][0]["schema"]["openAPIV3Schema"]) for one in found}


def _strict(schema: Any) -> Any:
    if isinstance(schema, list):
        return [_strict(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    unread = ("format", "default", "pattern")  # patterns and formats of Go
    inner = {key: _strict(value) for key, value in schema.items() if key not in unread or isinstance(value, dict)}
    if isinstance(schema.get("properties"), dict) and schema.get("type") == "object" and schema["properties"]:
        inner.setdefault("additionalProperties", False)
    return inner


def check(obj: dict[str, Any]) -> None:
    """Check the spec of an object as an API server would."""
    fastjsonschema.compile(schemas()[obj["kind"]]["properties"]["spec"])(obj["spec"])


@pytest.mark.parametrize(
    ("option", "endpoints"), [("podMonitor", "podMetricsEndpoints"), ("serviceMonitor", "endpoints")]
)
def test_a_monitor_scrapes_the_agents_with_their_token(helm: Helm, option: str, endpoints: str) -> None:
    made = helm.template(values(**{option: {"enabled": True, "labels": {"release": "kps"}, "interval": "30s"}}))
    (monitor,) = of_kind(made, *MONITORS)
    check(monitor)
    assert monitor["metadata"]["labels"]["release"] == "kps"
    assert monitor["spec"][endpoints] == [
        {"port": "metrics", "honorLabels": True, "interval": "30s", "authorization": {"credentials": TOKEN}}
    ]
    (agent,) = [one for one in of_kind(made, "Deployment") if one["metadata"]["name"] == f"{FULL}-agent"]
    (container,) = agent["spec"]["template"]["spec"]["containers"]
    labels = agent["spec"]["template"]["metadata"]["labels"]
    (port,) = container["ports"]
    assert port == {"name": "metrics", "containerPort": 9105}
    (policy,) = of_kind(made, "NetworkPolicy")
    assert policy["spec"]["ingress"] == [{"ports": [{"port": 9105}]}]
    (config,) = of_kind(made, "ConfigMap")
    assert yaml.safe_load(config["data"]["simian.yaml"])["observe"]["listen"] == "[::]:9105"

    selected = monitor["spec"]["selector"]["matchLabels"]
    services = [one for one in of_kind(made, "Service") if selected.items() <= one["metadata"]["labels"].items()]
    if option == "podMonitor":
        assert (services, selected.items() <= labels.items()) == ([], True)
    else:
        assert services[0]["spec"]["selector"].items() <= labels.items()
        assert services[0]["spec"]["ports"] == [{"name": "metrics", "port": 9105, "targetPort": "metrics"}]


def test_there_are_no_such_objects_unless_somebody_wants_them(helm: Helm) -> None:
    made = helm.template({})
    assert of_kind(made, *MONITORS, "PrometheusRule", "Service") == []
    assert len(of_kind(made, "ConfigMap")) == 1
    assert "ports" not in str(of_kind(made, "Deployment")), "the metrics stay in the pod"


def test_a_monitor_that_could_not_work_is_refused(helm: Helm) -> None:
    on = {"enabled": True}
    both = values(podMonitor={"enabled": True}, serviceMonitor={"enabled": True})
    assert "not both" in helm.refused(both)
    written = values(podMonitor=on) | {"env": [{"name": "METRICS_TOKEN", "value": "0123456789abcdef"}]}
    for without_secret in ({"monitoring": {"podMonitor": on}}, written):
        assert "reads the metrics token from a Secret" in helm.refused(without_secret)
    hidden = values(podMonitor=on)
    hidden["config"]["observe"]["listen"] = "127.0.0.1:9105"
    assert "cannot reach config.observe.listen" in helm.refused(hidden)


def test_the_alerts_and_the_dashboard_are_those_of_the_files(helm: Helm) -> None:
    labels = {"role": "alerts"}
    made = helm.template(
        {"monitoring": {"prometheusRule": {"enabled": True, "labels": labels}, "dashboard": {"enabled": True}}}
    )
    (rule,) = of_kind(made, "PrometheusRule")
    check(rule)
    assert labels.items() <= rule["metadata"]["labels"].items()
    for_all_fleets = yaml.safe_load((CHART / "files/alerts.yaml").read_text())
    assert json.loads(re.sub(r'fleet=\\"[^"]+"', r'fleet=~\\".+\\"', json.dumps(rule["spec"]))) == for_all_fleets
    assert "fleet=~" not in str(rule)
    (dashboard,) = [one for one in of_kind(made, "ConfigMap") if one["metadata"]["name"] == f"{FULL}-dashboard"]
    assert dashboard["metadata"]["labels"]["grafana_dashboard"] == "1"
    (text,) = dashboard["data"].values()
    installed = json.loads(text.replace(json.loads(text)["uid"], "simian-army")) | {"title": "Simian Army"}
    assert installed == json.loads((CHART / "files/dashboard.json").read_text())


def test_dashboards_of_two_releases_do_not_collide(helm: Helm) -> None:
    names = []
    for namespace in ("team-shop", "team-bank"):
        made = helm.template({"monitoring": {"dashboard": {"enabled": True}}}, namespace=namespace)
        (data,) = [one["data"] for one in of_kind(made, "ConfigMap") if one["metadata"]["name"].endswith("-dashboard")]
        ((file, text),) = data.items()
        dashboard = json.loads(text)
        assert f"/d/{dashboard['uid']}?" in text
        names += [file, dashboard["uid"], dashboard["title"]]
    assert len(set(names)) == len(names)
