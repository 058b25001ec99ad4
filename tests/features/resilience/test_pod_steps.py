"""A step is resent to the test pod if the API server's response is lost."""

from unittest.mock import Mock

import pytest

from simian_army.core.util.errors import Unknown
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.replicas.kubernetes.pod import RunningPod


def pod_whose_patches(*outcomes):
    port = Mock(**{"patch.side_effect": outcomes, "clock.monotonic.return_value": 0.0})
    pod = RunningPod(port, Mock(), {"metadata": {"uid": "1", "name": "test", "namespace": "shop"}})
    pod.wait_until = lambda *_: True  # the sidecar acknowledges the step
    return pod


def test_step_is_sent_again_if_its_outcome_is_unknown():
    pod = pod_whose_patches(Unknown("timed out"), {})

    pod.begin(Step())

    first, second = pod.port.patch.call_args_list
    assert first == second


def test_step_is_sent_only_twice():
    with pytest.raises(Unknown):
        pod_whose_patches(Unknown("timed out"), Unknown("timed out"), {}).begin(Step())
