"""Send requests to one account in one region."""

from typing import Any

from simian_army.core.util.values import Value
from simian_army.platforms.aws.auth import Login
from simian_army.platforms.aws.request import Call, pages, send
from simian_army.platforms.aws.sessions import ClientKey

_MAX_PAGE_SIZES = {  # EC2 allows 1000
    "arc-zonal-shift": 100,
    "autoscaling": 100,
    "cloudwatch": 100,
    "ecs": 100,
    "eks": 100,
    "elasticache": 100,
    "elbv2": 400,
    "fis": 100,
    "rds": 100,
    "resourcegroupstaggingapi": 100,
    "ssm": 50,
}
_MIN_PAGE_SIZES = {"elasticache": 20, "rds": 20, "ssm": 5}

_NAMING_PARAMS = frozenset(
    {
        "InstanceIds",
        "LoadBalancerArn",
        "LoadBalancerArns",
        "Names",
        "NetworkInterfaceIds",
        "TargetGroupArns",
        "VolumeIds",
    }
)
"""Request parameters that select resources by name or ID.

A request with one of these is sent without a page size, because ELB and EC2 often reject the combination.
"""


class RegionClient(Value):
    """An AWS API client for one account and region. ``login`` provides the credentials."""

    login: Login
    region: str

    @property
    def scope(self) -> str:
        """The account and region in the form used as a target's scope, such as ``123456789012/eu-west-1``."""
        return f"{self.login.account}/{self.region}"

    def read(self, service: str, operation: str, **params: Any) -> dict[str, Any]:
        """Send a read request, with retries, and return the response.

        Raises:
            Forbidden, Gone, PlatformError: the last attempt failed.
        """
        client, call = self._prepare(service, operation, params, act=False)
        with self.login.renewing():
            return send(client, call)

    def each(self, service: str, operation: str, key: str, **params: Any) -> list[Any]:
        """Read all pages of a list operation, and return the items under ``key``.

        Raises:
            Forbidden, PlatformError: the complete list could not be fetched.
        """
        client, call = self._prepare(service, operation, params, act=False)
        size = None if _NAMING_PARAMS & params.keys() else self._page_size(service)
        with self.login.renewing():
            return [item for page in pages(client, call, key, size) for item in page]

    def act(self, service: str, operation: str, **params: Any) -> dict[str, Any]:
        """Send a mutating request exactly once, and return the response.

        Raises:
            Refused, Forbidden, Gone, PlatformError: the request failed and had no effect.
            Unknown: the request was sent, but its effect is unknown.
        """
        client, call = self._prepare(service, operation, params, act=True)
        with self.login.renewing():
            return send(client, call)

    def _page_size(self, service: str) -> int:
        size = min(self.login.settings.page_size, _MAX_PAGE_SIZES.get(service, 1000))
        return max(size, _MIN_PAGE_SIZES.get(service, 1))

    def _prepare(self, service: str, operation: str, params: dict[str, Any], *, act: bool) -> tuple[Any, Call]:
        client = self.login.client(ClientKey(service, self.region, act))
        call = Call(service, operation, params, act, self.scope, str(client.meta.endpoint_url))
        return client, call
