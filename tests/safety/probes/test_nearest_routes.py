"""The search for routes stops at the limit of ten callers, and at a GameDay object's namespace."""

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.reasons import Code, Reason
from simian_army.safety.probes.nearest_routes import find_nearest_routes

NO_ROUTE = Reason(Code.NO_ROUTE, "no route")


def read_routes(name):
    return NO_ROUTE if name.startswith("grpc") else ["/"]


def test_nearest_ten_callers_are_measured():
    direct = [f"web-{number}" for number in range(9)]
    paths = CallPaths(frozenset({"grpc", *direct}), {"grpc": ["app-1", "app-2"]})

    nearest = find_nearest_routes(paths, read_routes)

    assert list(nearest.routes) == [*direct, "app-1"]
    assert {name: gap.code for name, gap in nearest.gaps.items()} == {"app-2": Code.TOO_MANY_WORKLOADS}


def test_hidden_workload_is_neither_measured_nor_named_but_prevents_a_stand_in():
    calls = {"grpc": ["front", "hidden-front"], "hidden": ["front"]}
    paths = CallPaths(frozenset({"grpc", "hidden"}), calls).restricted((), lambda name: "hidden" not in name)

    assert list(find_nearest_routes(paths, read_routes).routes) == ["front"]
    assert "hidden" not in repr(paths.path_from("front"))
    assert paths.path_from("front").stands_in_for == ""


def test_faults_own_workload_is_no_indirect_caller():
    paths = CallPaths(frozenset({"grpc"}), {"grpc": ["target"]}).restricted(["target"], lambda _: True)

    assert find_nearest_routes(paths, read_routes).routes == {}
