"""Reading the images and revision of the object that a fault tests."""

import pytest

from simian_army.core.model.entities import Json
from simian_army.platforms.kubernetes.objects.subjects import subject_facts

DIGEST = f"sha256:{'ab' * 32}"
CONTAINERS = {"containers": [{"name": "web", "image": "shop/web:1"}, {"name": "proxy", "image": f"proxy@{DIGEST}"}]}
STATES = {"containerStatuses": [{"name": "web", "imageID": f"docker.io/shop/web@{DIGEST}"}]}
LOADED = {"containerStatuses": [{"name": "web", "imageID": DIGEST}]}
"""An image that was loaded on the node: this is the digest of its configuration, by which nobody can pull it."""

NUMBER = {"annotations": {"deployment.kubernetes.io/revision": "7"}}
PINNED = {"web": f"shop/web:1@{DIGEST}", "proxy": f"proxy@{DIGEST}"}
UNPINNED = {"web": "shop/web:1", "proxy": f"proxy@{DIGEST}"}


@pytest.mark.parametrize(
    ("kind", "obj", "images", "revision"),
    [
        ("pod", {"metadata": {"labels": {"pod-template-hash": "7d4b"}}, "spec": CONTAINERS, "status": STATES}, PINNED, "7d4b"),
        ("pod", {"metadata": {}, "spec": CONTAINERS}, UNPINNED, None),
        ("pod", {"metadata": {}, "spec": CONTAINERS, "status": LOADED}, UNPINNED, None),
        ("deployment", {"metadata": NUMBER, "spec": {"template": {"spec": CONTAINERS}}}, UNPINNED, "7"),
        ("statefulset", {"metadata": {}, "spec": {"template": {"spec": CONTAINERS}}, "status": {"updateRevision": "db-1"}}, UNPINNED, "db-1"),
        ("service", {"metadata": {}, "spec": {"selector": {"app": "web"}}}, {}, None),
        ("node", {"status": {"nodeInfo": {"osImage": "Debian 13", "kubeletVersion": "v1.36.3"}}}, {"system": "Debian 13"}, "v1.36.3"),
        ("node", {}, None, None),
    ],
    ids=["pod", "pending pod", "loaded image", "deployment", "statefulset", "service", "node", "silent node"],
)  # fmt: skip
def test_images_and_revision(kind: str, obj: Json, images: Json | None, revision: str | None) -> None:
    assert subject_facts(kind, obj) == {"images": images, "revision": revision}


def test_names_that_tenants_write_are_limited() -> None:
    pod = {"metadata": {"labels": {"pod-template-hash": "x" * 9999}}, "spec": {"containers": [{"image": "x" * 9999}]}}
    facts = subject_facts("pod", pod)
    assert len(f"{facts['images']}{facts['revision']}") < 1100
