"""The weakness ``cuts-keep-alive-connections``."""

import math
from itertools import pairwise

from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.core.util.text import counted
from simian_army.features.resilience.harness.messages import REFUSED
from simian_army.features.resilience.observations.start_and_stop import Shutdown
from simian_army.features.resilience.planning.libraries import NODE_HTTP
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import (
    Check,
    Verdict,
    cannot_occur,
    failed,
    not_applicable,
    not_tested,
    passed,
)


def verdict(shutdown: Shutdown) -> Verdict:
    """Look for a connection that the server kept promising to keep open, although it was shutting down."""
    nouns = shutdown.nouns
    requests = shutdown.persistent
    if not any(route.has_end for route in shutdown.routes):
        return not_applicable("no HTTP request with a finite response was sent")
    if not any(route.keeps_alive for route in shutdown.routes):
        return cannot_occur("keeps no connection open between requests")
    if not requests:
        return not_applicable("no persistent connection was open when the shutdown began")
    # A refused connection may have begun while the server was still listening, so only its end is evidence.
    refused = min((request.end for request in shutdown.requests if request.error == REFUSED), default=math.inf)
    promises = [each for each in requests if each.start > refused and not (each.error or each.closes)]
    for last, cut in pairwise(requests):
        if cut.error and cut.position == last.position + 1 and last in promises:
            if shutdown.termination.killed and shutdown.is_capped:
                return not_tested(
                    f"a persistent connection was still in use when the test stopped waiting for the {nouns.replica}"
                )
            return failed(
                f"after it stopped listening, the server answered {counted(len(promises), 'more request')} on a "
                f"keep-alive connection without `Connection: close`, and cut the next one "
                f"{cut.end - shutdown.deleted:.1f} s after {nouns.stop}"
            )
    if requests[-1].error:
        return cannot_occur("closed a busy keep-alive connection together with its listener, which HTTP allows")
    return passed("ended its keep-alive connection without losing a request")


CHECK = Check(
    id="cuts-keep-alive-connections",
    test=SHUTDOWN,
    order=4,
    goal="Closes keep-alive connections cleanly",
    title="Cuts keep-alive connections when it exits",
    shown_by=("shutdown",),
    why="Proxies and other services keep their connections, so a preStop sleep does not move them to another pod. "
    "Each busy connection loses a request in every rollout.",
    # Closing a connection in any other way is not a weakness.
    evidence="After it has stopped listening, the server answers further requests on a connection without "
    "`Connection: close`, and then closes it during a request",
    verdict=verdict,
    advice="Once the server is shutting down, send `Connection: close` with every response, and close idle "
    "connections.",
    settings=(Setting("Node.js", "set that header whenever `server.listening` is false", (NODE_HTTP,)),),
)
