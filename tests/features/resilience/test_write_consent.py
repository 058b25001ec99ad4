"""Which writes a test pod may send."""

import json

import pytest

from simian_army.core.model.resilience.masking import PAYLOADS, masked_errors
from simian_army.core.model.resilience.routes import REQUESTS
from simian_army.core.util.errors import Refused
from simian_army.features.resilience.actions.resolution import resolve
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.parameters import encode_options
from simian_army.features.resilience.replicas.kubernetes.write_consent import WRITES
from simian_army.platforms.kubernetes.service_address import REQUEST
from tests.features.resilience.objects import web

ORDER = encode_options(resolve(TestOptions(request=["POST /orders?key=s3cret s3cret"])))


def annotated(text, *keys):
    return web(metadata={"annotations": dict.fromkeys((WRITES, *keys), text)})


@pytest.mark.parametrize("text", ["POST /orders", "PUT /a,b,POST /orders", "PUT /cart\r\npost  /orders\n"])
def test_annotation_permits_a_method_and_path(text):
    assert annotated(text).plan(**ORDER).plan.has_writes


@pytest.mark.parametrize("text", ["", "true", "/orders", "PUT /orders", "POST /orders/1", "POST /", "POST /*"])
def test_unlisted_write_is_refused(text):
    with pytest.raises(Refused, match=WRITES):
        annotated(text).plan(**ORDER)


@pytest.mark.parametrize("attended", [True, False])
def test_permission_causes_no_writes(attended):
    assert not annotated("POST /orders").plan(attended=attended).plan.has_writes


@pytest.mark.parametrize("key", [REQUEST, REQUESTS])
def test_no_annotation_can_request_a_write(key):
    with pytest.raises(Refused, match=key):
        annotated("POST /orders", key).plan(attended=True)


def test_scheduled_test_cannot_write():
    with pytest.raises(Refused, match="scheduled"):
        annotated("POST /orders").plan(request="POST /orders")


def test_error_that_quotes_the_pod_is_masked():
    pod = json.dumps(annotated("POST /orders").first_pod(**ORDER))
    with pytest.raises(Refused) as error, masked_errors({}, ORDER[PAYLOADS]):
        raise Refused(pod)
    for secret in ("s3cret", "czNjcmV0"):
        assert (secret in pod, secret in str(error.value)) == (True, False)
