"""List instances and Auto Scaling groups in every account and region."""

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from msgspec import Struct, field

from simian_army.core.model.entities import Level
from simian_army.core.util.errors import PlatformError, WrongPlace
from simian_army.core.util.log import warn
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.auth import Login
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.groups import ASG
from simian_army.platforms.aws.request_size import GROUPS_PER_REQUEST, parts
from simian_army.platforms.aws.settings import AwsSettings

MAX_REGIONS = 4
"""How many regions are read at the same time."""


class AwsLists(Struct):
    """Lists resources in all accounts and regions. ``unreadable`` counts the malformed objects skipped so far."""

    settings: AwsSettings
    logins: Sequence[Login]
    unreadable: int = field(default=0)

    def region_clients(self) -> list[RegionClient]:
        """Return a client for every account in every region."""
        return [RegionClient(login, region) for login in self.logins for region in self.settings.regions]

    def region_client(self, account: str, region: str) -> RegionClient:
        """Return the client for one account and region.

        Raises:
            WrongPlace: there are no credentials for the account.
        """
        for login in self.logins:
            if login.account == account:
                return RegionClient(login, region)
        reachable = ", ".join(login.account for login in self.logins)
        hint = f"use credentials for {account}, and list that account in platforms.aws.accounts"
        raise WrongPlace(
            f"aws: the target is in account {account}, but this configuration covers only {reachable}; {hint}"
        )

    def each[T](self, work: Callable[[RegionClient], Iterable[T]], region_clients: Sequence[RegionClient]) -> list[T]:
        """Call ``work`` concurrently for each client, and concatenate the results.

        If any calls fail, raise the error from the first failing client in ``region_clients``.
        """
        with ThreadPoolExecutor(MAX_REGIONS, "aws") as pool:
            return [item for items in pool.map(work, region_clients) for item in items]

    def instances(self, region_client: RegionClient, filters: Sequence[Obj]) -> list[Obj]:
        """Return the instances that match the filters. Malformed ones are skipped, counted and logged.

        Raises:
            Forbidden, PlatformError: the complete list could not be fetched.
        """
        found = region_client.each("ec2", "DescribeInstances", "Reservations", Filters=list(filters))
        return self._readable(
            region_client, facts.instance, (raw for reservation in found for raw in _members(reservation))
        )

    def groups(self, region_client: RegionClient, **params: Any) -> list[Obj]:
        """Return the matching Auto Scaling groups. Malformed ones are skipped, counted and logged.

        Raises:
            Forbidden, PlatformError: the complete list could not be fetched.
        """
        found = region_client.each("autoscaling", "DescribeAutoScalingGroups", "AutoScalingGroups", **params)
        return self._readable(region_client, facts.group, found)

    def levels(self, region_client: RegionClient, names: Iterable[str]) -> dict[str, tuple[Level, ...]]:
        """Read the tags of Auto Scaling groups. A group's tags can enable or disable faults for its instances.

        Return a mapping from each group's name to a tuple of one ``Level``, for use as ``Target.levels``.
        ``Level.labels`` holds the group's tags, or None if they cannot be read.
        """
        wanted = sorted(set(names) - {""})
        tags: dict[str, dict[str, str]] = {}
        try:
            for batch in parts(wanted, GROUPS_PER_REQUEST):
                groups = self.groups(region_client, AutoScalingGroupNames=batch)
                tags.update({obj["AutoScalingGroupName"]: obj["Tags"] for obj in groups})
        except PlatformError as error:
            warn("groups unread", scope=region_client.scope, error=str(error))
        return {"": (), **{name: (Level(ASG, name, tags.get(name)),) for name in wanted}}

    def _readable(self, region_client: RegionClient, parse: Callable[[Any], Obj], found: Iterable[Any]) -> list[Obj]:
        readable: list[Obj] = []
        for raw in found:
            try:
                readable.append(parse(raw))
            except ValueError as error:
                self.unreadable += 1
                warn("unreadable", scope=region_client.scope, name=_name(raw), why=str(error))
        return readable


def _members(reservation: Any) -> list[Any]:
    found = reservation.get("Instances", []) if isinstance(reservation, dict) else [reservation]
    return found if isinstance(found, list) else [found]


def _name(raw: Any) -> str:
    names = [raw.get("InstanceId"), raw.get("AutoScalingGroupName")] if isinstance(raw, dict) else []
    return next((str(name) for name in names if name), "?")
