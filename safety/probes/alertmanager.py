"""The ``alertmanager`` probe: fails while a matching alert is firing."""

from collections.abc import Sequence
from functools import partial

from simian_army.core.model.entities import Target
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.platforms.probe_server import Pairs, ProbeServer
from simian_army.platforms.promql import Query
from simian_army.safety.probes.alert_routes import Alert, RouteCheck, read_json, read_routing
from simian_army.safety.probes.probe import Limit, ProbeRequest, ProbeResult, filled

NO_ALERT = Limit("no alert", high=0, unit="alerts")

LISTED = 3
"""The maximum number of alerts listed in a result. The rest appear as a count."""


_decoder = create_decoder(list[Alert])


class AlertmanagerProbe(Value):
    """Fails while an alert that matches all ``matchers`` is firing.

    Silenced and inhibited alerts are ignored by default. ``always_firing`` selects a heartbeat alert. If that alert is
    not firing, Alertmanager may not be receiving any alerts, so the probe is inconclusive.

    ``routes`` is set only for an expected alert, whose routing is then read too.
    """

    server: ProbeServer
    matchers: tuple[Query, ...]
    silenced: bool = False
    inhibited: bool = False
    always_firing: Query | None = None
    routes: RouteCheck | None = None

    @property
    def same_for_all(self) -> bool:
        """True if no matcher has a placeholder, so that every target gets the same result."""
        return not any(matcher.names for matcher in self.matchers)

    @property
    def where(self) -> str:
        """The name that identifies this probe in messages."""
        return f"alertmanager {self.server.host}"

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        """Return the Alertmanager query for the target, or an inconclusive result if a placeholder cannot be filled."""
        matchers = filled(self.where, self.matchers, target)
        if isinstance(matchers, ProbeResult):
            return matchers
        always_firing = self.always_firing.text if self.always_firing else ""
        options = f"{self.silenced} {self.inhibited} {self.routes and self.routes.receiver!r}"
        key = ("alertmanager", *self.server.key, options, always_firing, *matchers)
        where = f"{self.where}: {', '.join(matchers)}"
        return ProbeRequest(key, where, self.server.timeout, partial(self._check, matchers), NO_ALERT)

    def _check(self, matchers: Sequence[str]) -> ProbeResult:
        query = ", ".join(matchers)
        params = _select(matchers, silenced=self.silenced, inhibited=self.inhibited)
        alerts = self._firing_alerts(params)
        if alerts:
            words = f"{self.where}: alerts matching {query} are firing: {_list(alerts)}"
            routing = read_routing(self.server, params, alerts, self.routes) if self.routes else None
            return ProbeResult(fine=False, words=words, value=len(alerts), routing=routing)
        # A silenced or inhibited heartbeat alert still shows that alerts reach Alertmanager.
        if self.always_firing and not self._firing_alerts(_select([self.always_firing.text])):
            words = (
                f"{self.where}: the heartbeat alert {self.always_firing.text} is not firing, so alerting may be broken"
            )
            return ProbeResult(fine=False, words=words, doubt=True)
        return ProbeResult(fine=True, words=f"{self.where}: no alerts matching {query} are firing", value=0)

    def _firing_alerts(self, params: Pairs) -> list[Alert]:
        """Return the alerts that ``params`` selects. This list includes those whose routes are muted."""
        return read_json(self.server, "alerts", [("unprocessed", "true"), *params], _decoder)


def _select(matchers: Sequence[str], *, silenced: bool = True, inhibited: bool = True) -> Pairs:
    states = {"active": True, "silenced": silenced, "inhibited": inhibited}
    params = [(state, str(wanted).lower()) for state, wanted in states.items()]
    return params + [("filter", matcher) for matcher in matchers]


def _list(alerts: Sequence[Alert]) -> str:
    return join_first([_name(alert) for alert in alerts], LISTED)


def _name(alert: Alert) -> str:
    name = alert.labels.get("alertname") or "an unnamed alert"
    namespace = alert.labels.get("namespace")
    return f"{name} (namespace {namespace})" if namespace else name
