"""The injector's argument ends up in nftables rules, so it accepts only numbers and addresses."""

import pytest
from msgspec import ValidationError

from simian_army.core.util.conversion import convert
from simian_army.injector.messages import InjectorSpec

VALID = {"address": "10.1.0.2", "exempt": ["fd00::1", "10.2.0.0/16"], "start_by": 30, "until": 45, "seconds": 45}


@pytest.mark.parametrize(
    "change",
    [
        {"address": "db"},
        {"exempt": ["fe80::1%any text"]},
        {"exempt": ["fe80::%any text/64"]},
        {"ports": ["http"]},
        {"seconds": 3601},
        {"loss": 1},
    ],
)
def test_invalid_argument_is_rejected(change):
    convert(VALID, InjectorSpec)
    with pytest.raises(ValidationError):
        convert(VALID | change, InjectorSpec)
