"""EC2 rejects a request whose filters have more than 200 values in total."""

from types import SimpleNamespace

from simian_army.faults.aws.zone_shift.members import _zones_of_instances


def test_zones_of_200_instances_are_read_within_the_limit():
    sizes = []

    def each(*_call, **params):
        sizes.append(sum(len(one["Values"]) for one in params["Filters"]))
        return []

    _zones_of_instances(SimpleNamespace(each=each), "instance-id", [f"i-{number}" for number in range(200)])
    assert max(sizes) <= 200
