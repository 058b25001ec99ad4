"""A mistake in the values is found before an upgrade stops any agent."""

import pytest
import yaml

from tests.helm.chart import of_kind
from tools.command import run_simian

PODS = {"name": "pods", "use": "chaos", "on": "kubernetes", "schedule": {"every": "2h"}, "with": {"fault": "pod-evict"}}
MISPLACED = {**PODS, "with": {"fault": "scale-down", "to": 2}}
NODES_IN_NAMESPACE = {**PODS, "with": {"fault": "node-cordon"}, "select": {"namespaces": ["shop"]}}
SECRET_WEBHOOK = {"use": "apprise", "with": {"urls": ["${env:WEBHOOK}"]}}
POSTGRES = {"url": "postgresql://simian:${env:PASSWORD}@db.example.com/simian"}


def hooks(objects):
    jobs = of_kind(objects, "Job")
    return [job for job in jobs if job["metadata"]["annotations"]["helm.sh/hook"] == "pre-upgrade"]


def run_hook(helm, values):
    (job,) = hooks(helm.template(values))
    return run_simian(*job["spec"]["template"]["spec"]["containers"][0]["args"], cwd=helm.folder)


@pytest.mark.parametrize(
    ("values", "key"),
    [
        ({"config": {"monkeys": [MISPLACED], "notices": [SECRET_WEBHOOK]}}, "config.monkeys[0].with.to"),
        ({"config": {"monkeys": [{**PODS, "select": {"kinds": ["node"]}}]}}, "config.monkeys[0].select.kinds"),
        ({"config": {"monkeys": [NODES_IN_NAMESPACE]}}, "config.monkeys[0].select"),
        ({"config": {"notices": [{**SECRET_WEBHOOK, "use": "aprise"}]}}, "config.notices[0]"),
        ({"config": {"timezone": "Europe/Atlantis"}}, "config.timezone"),
        ({"ledger": {"url": "postgresql://simian:${PASSWORD}@db.example.com/simian"}}, "ledger.url"),
    ],
)
def test_hook_names_the_wrong_value(helm, values, key):
    done = run_hook(helm, values)
    assert done.returncode == 2
    assert f"values {key}" in done.stderr


def test_hook_suggests_params(helm):
    assert "`params`" in run_hook(helm, {"config": {"monkeys": [MISPLACED]}}).stderr


def test_hook_accepts_references_that_it_cannot_resolve(helm):
    probe = {"http": {"url": "${file:/etc/company/url}"}}
    config = {"monkeys": [PODS], "notices": [SECRET_WEBHOOK], "safety": {"probes": [probe]}}
    done = run_hook(helm, {"config": config, "ledger": POSTGRES})
    assert done.returncode == 0, done.stderr


def test_hook_reads_a_configuration_that_exceeds_one_argument(helm):
    names = [f"workload-{number}" for number in range(8000)]
    done = run_hook(helm, {"config": {"monkeys": [{**PODS, "select": {"names": names}}]}})
    assert done.returncode == 0, done.stderr


def test_hook_needs_no_account_volume_or_secret(helm):
    (job,) = hooks(helm.template({"ledger": POSTGRES}))
    pod = job["spec"]["template"]["spec"]
    assert not pod["automountServiceAccountToken"]
    assert not pod.keys() & {"serviceAccountName", "volumes"}
    assert "env" not in pod["containers"][0]


def test_hook_can_be_turned_off(helm):
    assert hooks(helm.template({"validate": {"enabled": False}})) == []


@pytest.mark.parametrize(("monkey", "code"), [(PODS, 0), (MISPLACED, 2)])
def test_pipeline_checks_the_rendered_chart(helm, monkey, code):
    rendered = helm.folder / "rendered.yaml"
    rendered.write_text(yaml.safe_dump_all(helm.template({"config": {"monkeys": [monkey]}})))
    assert run_simian("check", "--chart", str(rendered), cwd=helm.folder).returncode == code


def test_pipeline_fails_if_helm_printed_nothing(tmp_path):
    (tmp_path / "rendered.yaml").touch()
    assert run_simian("check", "--chart", "rendered.yaml", cwd=tmp_path).returncode == 2
