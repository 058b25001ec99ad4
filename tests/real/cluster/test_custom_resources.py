"""Tests share a real cluster, so each must leave no custom resource definition behind for the next."""

from simian_army.platforms.kubernetes.api.kinds import CRD
from tests.faults.routes import definition
from tools.cluster.mesh import defined

WIDGET = definition("example.com/v1", "Widget", "widgets")
WIDGETS = "/apis/example.com/v1/namespaces/default/widgets"


def test_definition_is_gone_when_the_block_ends(real_cluster):
    api = real_cluster.admin
    with defined(api, [WIDGET]):
        for number in range(100):  # the server needs a while to delete these
            api.create(WIDGETS, {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": f"w{number}"}})

    assert not list(api.items(f"{CRD.path()}?fieldSelector=metadata.name=widgets.example.com"))
    with defined(api, [WIDGET]):
        assert not list(api.items(WIDGETS))
