"""Parity probes for toxiproxy's HTTP API."""

import json
import re

from tests.embedded.parity import Json, Probes
from tests.embedded.toxiproxy.toxiproxy_api import ProbedApi

probe = Probes()


def no(status: int, words: str) -> Json:
    return [status, {"error": words, "status": status}]


BAD = no(400, "bad request body: ...")
NO_PAGE = [404, "404 page not found\n"]
LATENCY = {
    "attributes": {"latency": 0, "jitter": 0},
    "name": "latency_downstream",
    "type": "latency",
    "stream": "downstream",
    "toxicity": 1,
}
TOXIC = {**LATENCY, "name": "t"}
PROXY = {"name": "p", "listen": "127.0.0.1:PORT", "upstream": "127.0.0.1:PORT", "enabled": True, "toxics": [TOXIC]}

REQUESTS: dict[str, tuple[str, str, Json, Json]] = {
    "all proxies": ("GET", "/proxies", None, [200, {"p": PROXY}]),
    "an escaped name": ("GET", "/proxies/%70", None, [200, PROXY]),
    "a missing proxy": ("PATCH", "/proxies/none", {}, no(404, "proxy not found")),
    "a missing toxic": ("DELETE", "/proxies/p/toxics/none", None, no(404, "toxic not found")),
    "a toxic": ("GET", "/proxies/p/toxics/t", None, [200, TOXIC]),
    "delete a toxic": ("DELETE", "/proxies/p/toxics/t", None, [204, ""]),
    "delete a proxy": ("DELETE", "/proxies/p", None, [204, ""]),
    "an unknown page": ("GET", "/proxies/p/toxics/t/more", None, NO_PAGE),
    "a name with a slash": ("GET", "/proxies/a%2Fb", None, NO_PAGE),
    "another method": ("GET", "/reset", None, [405, ""]),
    "change one attribute": (
        "PATCH",
        "/proxies/p/toxics/t",
        {"attributes": {"jitter": 7}},
        [200, {**TOXIC, "attributes": {"latency": 0, "jitter": 7}}],
    ),
    "only attributes and toxicity can be changed": (
        "POST",
        "/proxies/p/toxics/t",
        {"name": "u", "stream": "upstream", "type": "timeout", "toxicity": 0.5},
        [200, {**TOXIC, "toxicity": 0.5}],
    ),
    "populate without an upstream": (
        "POST",
        "/populate",
        [{"name": "q"}],
        [400, {"error": "missing required field: upstream at proxy 1", "status": 400, "proxies": None}],
    ),
}
"""Requests and answers on a server with the proxy p, which has the toxic t: latency without any delay."""

NEW_PROXIES: dict[str, tuple[Json, Json]] = {
    "a taken name": ({"name": "p", "upstream": "127.0.0.1:0"}, no(409, "proxy already exists")),
    "no name": ({"upstream": "127.0.0.1:0"}, no(400, "missing required field: name")),
    "no port": (
        {"name": "q", "listen": "nonsense", "upstream": "127.0.0.1:0"},
        no(500, "listen tcp: address nonsense: missing port in address"),
    ),
    "no body": (b"", no(400, "bad request body: EOF")),
    "half a body": (b'{"name": "q', BAD),
    "a list": ([], BAD),
    "a number as name": ({"name": 5, "upstream": "127.0.0.1:0"}, BAD),
    "enabled by a word": ({"name": "q", "upstream": "127.0.0.1:0", "enabled": "no"}, BAD),
}
NEW_TOXICS: dict[str, tuple[Json, Json]] = {
    "an unknown type": ({"type": "wish"}, no(400, "invalid toxic type")),
    "an unknown stream": (
        {"type": "latency", "stream": "sideways"},
        no(400, "stream was invalid, can be either upstream or downstream"),
    ),
    "a toxic of a taken name": ({"type": "latency", "name": "t"}, no(409, "toxic already exists")),
    "half a millisecond": ({"type": "latency", "attributes": {"latency": 0.5}}, BAD),
    "a toxicity in words": ({"type": "latency", "toxicity": "all"}, BAD),
    "the defaults": (b'{"TYPE": "latency", "attributes": null} more', [200, LATENCY]),
    "values that make no sense": (
        {"type": "latency", "toxicity": 7, "attributes": {"latency": -5, "delay": 5}},
        [200, {**LATENCY, "toxicity": 7, "attributes": {"latency": -5, "jitter": 0}}],
    ),
    "more digits than are kept": (
        {"type": "latency", "toxicity": 0.123456789},
        [200, {**LATENCY, "toxicity": 0.12345679}],
    ),
    "a stream in capitals": (
        {"type": "latency", "stream": "UPSTREAM"},
        [200, {**LATENCY, "name": "latency_UPSTREAM", "stream": "UPSTREAM"}],
    ),
    **{
        kind: ({"type": kind}, [200, {**LATENCY, "name": f"{kind}_downstream", "type": kind, "attributes": attributes}])
        for kind, attributes in (
            ("bandwidth", {"rate": 0}),
            ("timeout", {"timeout": 0}),
            ("reset_peer", {"timeout": 0}),
            ("slow_close", {"delay": 0}),
            ("slicer", {"average_size": 0, "size_variation": 0, "delay": 0}),
            ("limit_data", {"bytes": 0}),
            ("noop", {}),
        )
    },
}
"""Bodies and answers where a proxy is created, and where a toxic is added to p."""

CALLS = {
    **REQUESTS,
    **{name: ("POST", "/proxies", body, answer) for name, (body, answer) in NEW_PROXIES.items()},
    **{name: ("POST", "/proxies/p/toxics", body, answer) for name, (body, answer) in NEW_TOXICS.items()},
}


def ask(api: ProbedApi, method: str, path: str, body: Json = None) -> Json:
    """Send a request to a server with one proxy and one toxic.

    Leave out of the answer what differs each time: ports, the words of the JSON parser, and the empty field Logger.
    """
    api.clear()
    api.proxy()
    api.toxic("latency")
    text = json.dumps(api.ask(method, path, body))
    text = re.sub(r'"Logger": \{\}(, )?', "", re.sub(r"127\.0\.0\.1:\d\d+", "127.0.0.1:PORT", text))
    return json.loads(re.sub(r'(bad request body: (?!EOF))[^"\\]*(\\.[^"\\]*)*', r"\1...", text))


@probe({name: answer for name, (*_, answer) in CALLS.items()})
def the_answers_of_the_api(api: ProbedApi) -> Json:
    return {name: ask(api, *request) for name, (*request, _) in CALLS.items()}


@probe(
    no(400, "the embedded toxiproxy listens on loopback only, not on 0.0.0.0"),
    real=[201, "0.0.0.0:0"],
    why="its proxies listen on loopback only: an empty address means 127.0.0.1, and non-loopback hosts are rejected",
)
def a_proxy_for_every_address(api: ProbedApi) -> Json:
    wanted = {"name": "q", "listen": "0.0.0.0:0", "upstream": "127.0.0.1:0", "enabled": False}  # so nothing is opened
    status, answer = api.ask("POST", "/proxies", wanted)
    return [status, answer.get("listen", answer)]


@probe(False, real=True, why="a proxy has no `Logger` field (on the real server it is always empty)")
def the_field_logger(api: ProbedApi) -> Json:
    return "Logger" in api.proxy()


@probe([200, {"version": "embedded"}], real=[200, {"version": "git"}], why="its version is `embedded`")
def the_version(api: ProbedApi) -> Json:
    return api.ask("GET", "/version")


@probe([301, "/proxies/p", 404])
def a_name_with_a_slash_cannot_be_addressed(api: ProbedApi) -> Json:
    status, headers, _ = api.raw("DELETE", "/proxies/a%2F..%2Fp")
    api.proxy("a/b", enabled=False)
    return [status, headers["location"], api.ask("DELETE", "/proxies/a%2Fb")[0]]


@probe([400, {"latency": 0, "jitter": 0}])
def attributes_are_changed_although_the_toxicity_is_refused(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("latency", name="t", latency=200, jitter=10)
    change = {"attributes": {"latency": 0, "jitter": 0}, "toxicity": "not a number"}
    return [api.ask("PATCH", "/proxies/p/toxics/t", change)[0], api.ask("GET", "/proxies/p/toxics/t")[1]["attributes"]]


@probe([False, True, True, ["c", "a"], [True, []]])
def toxics_stay_until_a_reset(api: ProbedApi) -> Json:
    address = api.proxy()["listen"]
    for name, stream in (("a", "downstream"), ("c", "upstream")):
        api.toxic("latency", name=name, stream=stream)
    off = api.ask("PATCH", "/proxies/p", {"enabled": False})[1]
    on = api.ask("POST", "/proxies/p", {"enabled": True, "upstream": "127.0.0.1:0"})[1]
    names = [toxic["name"] for toxic in on["toxics"]]
    api.ask("PATCH", "/proxies/p", {"enabled": False})
    api.ask("POST", "/reset")
    after = api.ask("GET", "/proxies/p")[1]
    return [off["enabled"], on["enabled"], on["listen"] == address, names, [after["enabled"], after["toxics"]]]


@probe([True, 1, False, 0])
def populating_again_drops_toxics_only_with_another_address(api: ProbedApi) -> Json:
    created = api.proxy()
    api.toxic("latency")
    found = []
    for listen in (created["listen"], "127.0.0.1:0"):
        wanted = {"name": "p", "listen": listen, "upstream": created["upstream"]}
        (proxy,) = api.ask("POST", "/populate", [wanted])[1]["proxies"]
        found += [proxy["listen"] == created["listen"], len(proxy["toxics"])]
    return found


@probe([[403, "User agent not allowed\n"], NO_PAGE])
def browsers_are_refused(api: ProbedApi) -> Json:
    browser = {"User-Agent": "Mozilla/5.0 (X11)"}
    return [api.ask("GET", path, **browser) for path in ("/version", "/wishes")]


@probe([500, True])
def a_taken_port(api: ProbedApi) -> Json:
    taken = api.proxy()["listen"]
    status, answer = api.ask("POST", "/proxies", {"name": "q", "listen": taken, "upstream": "127.0.0.1:0"})
    return [status, answer["error"] == f"listen tcp {taken}: bind: address already in use"]
