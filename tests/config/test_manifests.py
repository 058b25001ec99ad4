"""Manifests are parsed as kubectl parses them, and each field keeps its line number."""

from pathlib import Path
from typing import Any

import pytest

from simian_army.config.manifests.reader import Manifest, read_manifests

WEB = """\
# the shop
kind: List
apiVersion: v1
items:
  - kind: Deployment
    apiVersion: apps/v1
    metadata: {name: web, labels: {app.kubernetes.io/name: web}}
    spec:
      replicas: 2
      selector: {matchLabels: {app: web}}
      template:
        metadata: {labels: {app: web}}
        spec:
          containers:
            - name: web
              image: web:1
            - {name: log,
               image: log:1}
"""


def read(folder: Path, text: str) -> list[Manifest]:
    (folder / "web.yaml").write_text(text)
    manifests = read_manifests([str(folder / "web.yaml")])
    assert manifests.mistakes == []
    return list(manifests.objects)


@pytest.mark.parametrize(
    ("path", "line"),
    [
        ("", 5),
        ("metadata.labels.app.kubernetes.io/name", 7),
        ("spec.replicas", 9),
        ("spec.template.spec.containers[0]", 15),
        ("spec.template.spec.containers[1].image", 18),
        ("spec.template.spec.containers[0].readinessProbe.httpGet", 15),
        ("spec.template.spec.containers[2]", 14),
        ("spec.strategy", 8),
    ],
)
def test_each_part_of_an_object_has_a_line(tmp_path: Path, path: str, line: int) -> None:
    (web,) = read(tmp_path, WEB)
    assert web.line_of(path) == line


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("22:00", "22:00"),
        ("2027-03-31", "2027-03-31"),
        ("=", "="),
        ("1.2.3", "1.2.3"),
        ("on", True),
        ("N", False),
        ("{x: 1, y: 2}", {"x": 1, "true": 2}),
        ("0644", 420),
        ("08", 8.0),
        ("12e3", 12000.0),
        ("9" * 5000, float("inf")),
        ("{1: a, true: b, 1.20: c}", {"1": "a", "true": "b", "1.20": "c"}),
        ("{<<: {a: 1, b: 2}, b: 3}", {"a": 1, "b": 3}),
    ],
)
def test_values_mean_what_they_mean_to_kubectl(tmp_path: Path, text: str, value: Any) -> None:
    (manifest,) = read(tmp_path, f"kind: A\nvalue: {text}\n")
    assert manifest.content["value"] == value


@pytest.mark.parametrize("value", ["!!int abc", "!!bool maybe", "!!timestamp 2026-02-30", "!!map x", "!!seq x"])
def test_a_tag_that_does_not_fit_its_value_is_a_mistake_in_a_line(tmp_path: Path, value: str) -> None:
    (found,) = mistakes(tmp_path, f"kind: A\nvalue: {value}\n")
    assert found == f"2: invalid YAML: the value is not a valid {value[2:].partition(' ')[0]}"


def mistakes(folder: Path, text: str) -> list[str]:
    """Return the mistakes in a file, without its name."""
    (folder / "web.yaml").write_text(text)
    found = read_manifests([str(folder / "web.yaml")])
    assert not (found.objects and found.mistakes)
    if [mistake.message for mistake in found.mistakes] == ["no Kubernetes objects found"]:
        return []
    return [str(mistake).removeprefix(f"{folder}/web.yaml:") for mistake in found.mistakes]


DEPLOYMENT = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, annotations: {}}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          image: web:1
          env: [{name: PORT, value: "80"}]
          resources: {requests: {cpu: 1}, limits: {memory: 1e9}}
"""


@pytest.mark.parametrize(
    ("right", "wrong", "mistake"),
    [
        ("", "", ""),
        (
            "kind: Deployment",
            "kind: deployment",
            "2 kind: unknown kind 'deployment' in API version 'apps/v1'; did you mean Deployment?",
        ),
        (
            "kind: Deployment",
            "kind: Deploymnet",
            "2 kind: unknown kind 'Deploymnet' in API version 'apps/v1'; did you mean Deployment?",
        ),
        (
            "kind: Deployment",
            "Kind: Deployment",
            "1 kind: required field is missing; field names are case-sensitive, so rename Kind to kind",
        ),
        ("apps/v1", "v1", "1 apiVersion: Deployment is not available in API version 'v1'; use apps/v1"),
        ("apps/v1", "app/v1", "1 apiVersion: Deployment is not available in API version 'app/v1'; use apps/v1"),
        (
            "apps/v1",
            "extensions/v1beta1",
            "1 apiVersion: Deployment is not available in API version 'extensions/v1beta1'; use apps/v1",
        ),
        ("apiVersion: apps/v1\n", "", "1 apiVersion: required field is missing; set it to apps/v1"),
        ("name: web, ann", "ann", "3 metadata.name: required field is missing"),
        ("metadata: {name: web, annotations: {}}\n", "", "1 metadata.name: required field is missing"),
        (
            "annotations: {}",
            "annotations: {a: 1}",
            "3 metadata.annotations.a: 1 is not a string; put the value in quotes",
        ),
        (
            "\nspec:",
            "\nSpec:",
            "1 spec: required field is missing; field names are case-sensitive, so rename Spec to spec\n4 Spec: unknown field; did you mean spec?",
        ),
        ("replicas: 2", 'replicas: "2"', "5 spec.replicas: '2' is not an integer; remove the quotes"),
        ("replicas: 2", "replica: 2", "5 spec.replica: unknown field; did you mean replicas?"),
        (
            "replicas: 2",
            "replicas: '{{ .Values.n }}'",
            "5 spec.replicas: '{{ .Values.n }}' is not an integer; this looks",
        ),
        (
            'value: "80"',
            "value: 80",
            "13 spec.template.spec.containers[0].env[0].value: 80 is not a string; put the value in",
        ),
        (
            "memory: 1e9",
            "memory: 512MB",
            "14 spec.template.spec.containers[0].resources.limits.memory: '512MB' is not",
        ),
        ("image: web:1", "ports: [{containerPort: 1.5}]", "12 spec.template.spec.containers[0].ports[0].containerPort"),
        (
            "image: web:1",
            "livenessProbe: {httpGet: {port: yes}}",
            "12 spec.template.spec.containers[0].livenessProbe.ht",
        ),
        ("containers:", "containers: {}\n      x:", "10 spec.template.spec.containers: {} is not a list"),
    ],
)
def test_what_an_api_server_would_refuse_is_named(tmp_path: Path, right: str, wrong: str, mistake: str) -> None:
    found = "\n".join(mistakes(tmp_path, DEPLOYMENT.replace(right, wrong, 1)))
    assert found.startswith(mistake)
    assert bool(found) is bool(mistake)


@pytest.mark.parametrize(
    "text",
    [
        "apiVersion: v1\nname: web\nversion: 0.1.0\n",  # a Chart.yaml
        "apiVersion: v1\nkind: Config\ncontexts: []\n",  # a kubeconfig
        "apiVersion: skaffold/v4beta6\nkind: Config\nmetadata: {name: web}\n",
        "apiVersion: serving.knative.dev/v1\nkind: Service\nmetadata: {name: web}\nspec: {template: {}}\n",
        "apiVersion: apps.kruise.io/v1beta1\nkind: StatefulSet\nmetadata: {name: web}\nspec: {replica: 1}\n",
        "apiVersion: []\nkind: {}\nmetadata: 1\n",
        "kind: secret\nname: token\n",  # of a build system
        "replicas: 1\n",  # values of a chart
        "- op: remove\n  path: /spec/replicas\n",
        "apiVersion: v1\nkind: PodList\nitems: []\n",
        "apiVersion: v1\nkind: List\nitems:\n",
    ],
)
def test_what_is_not_of_kubernetes_itself_is_left_alone(tmp_path: Path, text: str) -> None:
    assert mistakes(tmp_path, text) == []


def test_items_of_a_typed_list_are_checked_though_they_name_no_kind(tmp_path: Path) -> None:
    items = "apiVersion: apps/v1\nkind: DeploymentList\nitems:\n  - metadata: {name: web}\n"
    assert mistakes(tmp_path, items)[0].startswith("4 spec: required field is missing; if this file is a patch")
    assert mistakes(tmp_path, "apiVersion: v1\nkind: List\nitems: {}\n") == [
        "3: the `items` field of a List must be a list of objects"
    ]


def test_endings_count_in_any_case(tmp_path: Path) -> None:
    (tmp_path / "WEB.YAML").write_text(DEPLOYMENT)
    assert [manifest.content["kind"] for manifest in read_manifests([str(tmp_path)]).objects] == ["Deployment"]


def test_patches_of_a_kustomization_are_no_objects(tmp_path: Path) -> None:
    for folder, kustomization in (
        ("base", "resources: [web.yaml]"),
        (
            "prod",
            "resources: [../base]\npatches: [{path: web.yaml}, {patch: 'a: b'}]\npatchesStrategicMerge: [more.yaml]",
        ),
    ):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "kustomization.yaml").write_text(kustomization)
    (tmp_path / "base/web.yaml").write_text(DEPLOYMENT)
    for name in ("web", "more"):
        (tmp_path / f"prod/{name}.yaml").write_text(
            "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec: {replicas: 4}\n"
        )

    found = read_manifests([str(tmp_path)])

    assert found.mistakes == []
    assert [manifest.file for manifest in found.objects] == [f"{tmp_path}/base/web.yaml"]
    command = f"`kubectl kustomize {tmp_path}/prod | simian conform -f -`"
    assert found.gaps == [f"the changes that kustomize would apply in {tmp_path}/prod; to check them, run {command}"]
    (nothing,) = read_manifests([str(tmp_path / "prod")]).mistakes
    assert str(nothing).endswith(f"no Kubernetes objects found; this check does not cover {found.gaps[0]}")
    mistake = read_manifests([str(tmp_path / "prod/web.yaml")]).mistakes[0]
    assert "if this file is a patch, check the rendered output" in mistake.suggestion


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("kind: Pod\nmetadata:\n\tname: web\n", "tabs"),
        ("```yaml\nkind: Pod\n```\n", "fence"),
        ("kind:\xa0Pod\nmetadata: {}\n", "invisible"),
    ],
)
def test_error_in_a_pasted_manifest_names_its_cause(tmp_path, text, cause):
    (tmp_path / "pod.yaml").write_text(text)
    (mistake,) = read_manifests([str(tmp_path / "pod.yaml")]).mistakes
    assert cause in str(mistake).partition("invalid YAML")[2]


def chain(first: str, link: str, count: int) -> str:
    """Return keys that each refer to the one before with ``link``, in which ``*`` is that alias."""
    links = (f"a{n}: &a{n} {link.replace('*', f'*a{n - 1}')}\n" for n in range(1, count))
    return f"a0: &a0 {first}\n{''.join(links)}"


@pytest.mark.parametrize("name", ["web.yaml", "kustomization.yaml"])
@pytest.mark.parametrize(
    ("text", "problem"),
    [
        pytest.param("a: " + "[" * 100_000 + "]" * 100_000, "maximum nesting depth", id="deep"),
        pytest.param(chain("[]", "[*]", 300), "nested", id="deep through aliases"),
        pytest.param(chain("{k: 1}", "{<<: [*, *]}", 40), "expands", id="merge keys"),
        pytest.param(chain("x" * 100_000, "[*, *]", 15), "expands", id="aliases of a long string"),
        pytest.param("---\n".join([chain("x", "[*, *]", 20)] * 100), "expands", id="many documents"),
        pytest.param("a: &a [*a]", "expands", id="alias of itself"),
    ],
)
def test_oversized_input_is_refused_before_it_is_built(tmp_path: Path, name: str, text: str, problem: str) -> None:
    (tmp_path / name).write_text(text)
    mistake = read_manifests([str(tmp_path)]).mistakes[-1]
    assert problem in mistake.message
    assert mistake.line > 0


def test_merge_keys_are_resolved(tmp_path: Path) -> None:
    text = "kind: ConfigMap\napiVersion: v1\nmetadata: {name: a, labels: &labels {app: web}}\ndata: {<<: *labels, b: c}"
    (manifest,) = read(tmp_path, text)
    assert manifest.content["data"] == {"app": "web", "b": "c"}
