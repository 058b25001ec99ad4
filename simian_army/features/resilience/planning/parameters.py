"""Store a test's options as the parameters of the ``test-pod`` fault, and read them back.

The keys are released: configurations, ledgers and requests to an agent contain them.
"""

from collections.abc import Mapping
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.params import Param
from simian_army.core.model.resilience.masking import PAYLOADS
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.features.resilience.planning.options import Routes, TestOptions

PARAMS: Mapping[str, Param] = {
    "only": Param(list[str], "tests to run; defaults to all tests", choices=(STARTUP, SHUTDOWN, DEPENDENCY)),
    "experiments": Param(list[str], "the only failures that dependency tests try", example=["hang"]),
    "request": Param(str, "URL path to request; defaults to the `simian-army/request` annotation", example="/products"),
    "requests": Param(list[str], "further URL paths; defaults to the `simian-army/requests` annotation"),
    PAYLOADS: Param(dict[str, str], "the queries and bodies of requests other than GET; only `simian test` sets this"),
    "max_writes": Param(int, "the most writes to send; defaults to enough for the planned tests", least=1),
    "port": Param(str, "name or number of the port to test; defaults to the Service's first HTTP port"),
    "headers": Param(dict[str, str], "additional HTTP headers"),
    "secret_headers": Param(
        list[str],
        "headers whose values come from Secrets, each as NAME=SECRET/KEY; added to those in the "
        "`simian-army/secret-headers` annotation",
        example=["Authorization=test-login/token"],
    ),
    "drain": Param(float, "replaces the setting `resilience.drain`", least=1, most=120, unit="seconds"),
    "outage": Param(float, "replaces the setting `resilience.outage`", least=1, most=1800, unit="seconds"),
    "fail_fast": Param(bool, "whether the first weakness that is not exempt ends the tests"),
    "dependencies": Param(list[str], "additional dependencies, each as HOST:PORT", example=["cache:6379"]),
    "optional": Param(list[str], "dependencies that the workload should work without, each as HOST or HOST:PORT"),
    "required": Param(list[str], "dependencies that the workload is meant to need, each as HOST or HOST:PORT"),
    "successors": Param(
        dict[str, str], "for each URL path that is gone, the path that inherits its weaknesses; requires `attended`"
    ),
    "attended": Param(
        bool,
        "whether a user started the test: true for `simian test`, and false for scheduled tests. If true, the "
        "test also finds paths and dependencies, and runs even if it could add errors to the workload's metrics",
    ),
}
"""Each parameter stores the field of ``TestOptions`` that has its name, except for those below."""

_ROUTE_KEYS = ("request", "requests", PAYLOADS, "successors")
_SINGULARS = {
    "experiments": "experiment",
    "headers": "header",
    "secret_headers": "secret_header",
    "dependencies": "dependency",
}
_FIELDS = {key: _SINGULARS.get(key, key) for key in PARAMS if key not in _ROUTE_KEYS}


def encode_options(options: TestOptions) -> dict[str, Any]:
    """Return the parameters for the options that are set. Headers and payloads are not masked."""
    routes = options.routes
    values = {key: getattr(options, field) for key, field in _FIELDS.items()}
    values["request"] = next(iter(routes.names), "")
    values["requests"] = routes.names[1:]
    values[PAYLOADS] = routes.payloads
    values["successors"] = routes.successors

    params = {}
    for key, value in values.items():
        if _is_set(value):
            params[key] = list(value) if isinstance(value, tuple) else value
    return params


def decode_options(params: Json) -> TestOptions:
    """Return the options that the parameters describe, with their requests in ``routes``. The fault validates them."""
    paths = (params.get("request"), *(params.get("requests") or ()))
    routes = Routes(
        names=tuple(dict.fromkeys(filter(None, paths))),
        payloads=params.get(PAYLOADS) or {},
        successors=params.get("successors") or {},
    )
    fields = {field: PARAMS[key].as_number(params[key]) for key, field in _FIELDS.items() if _is_set(params.get(key))}
    return TestOptions(routes=routes, **fields)


def _is_set(value: object) -> bool:
    # A zero is kept, so that it is reported as out of range.
    return bool(value) or type(value) in (int, float)
