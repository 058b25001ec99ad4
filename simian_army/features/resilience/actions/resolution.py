"""Complete the options that a user has typed, so that a test can run from them."""

from simian_army.core.model.resilience.experiments import START, STOP, STOP_BUSY
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.requests import read_routes
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.selected_tests import tests_with

_EVENT_ALIASES = {STARTUP: START, SHUTDOWN: STOP}
_WORKER_EVENT_ALIASES = {SHUTDOWN: STOP_BUSY, STOP: STOP_BUSY}


def resolve(options: TestOptions) -> TestOptions:
    """Return the options with their routes, and with tests and experiments spelled as reports store them.

    An experiment also selects its test.

    Raises:
        UsageError: a request, a successor or a header is invalid, or a body cannot be read.
    """
    aliases = _WORKER_EVENT_ALIASES if options.job else _EVENT_ALIASES
    events = [aliases.get(name, name.replace("-", "_")) for name in options.experiment]
    named_tests = [DEPENDENCY if name == "dependencies" else str(name) for name in options.only]
    tests = list(dict.fromkeys((*named_tests, *tests_with(events))))
    return replace(options, only=tests, experiment=events, routes=read_routes(options), attended=True)
