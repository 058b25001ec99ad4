"""The AWS accounts and regions that the fleet uses, and how to connect to them."""

from dataclasses import dataclass, field

from simian_army.core.util.errors import ConfigError, Mistake

ACCOUNT = "{account}"
"""The placeholder for the account ID in a role name."""


@dataclass(frozen=True, slots=True)
class AwsSettings:
    """A fleet's AWS accounts, regions and connection settings.

    - ``accounts``: the allowed accounts, verified with ``sts:GetCallerIdentity`` before any other request. If empty,
      the account that the credentials belong to is used.
    - ``role``: the role to assume in each account, with ``{account}`` substituted. If empty, the credentials are used
      directly, so there can be only one account. ``external_id`` is sent when assuming the role.
    - ``scheduler_role``: the role that EventBridge Scheduler uses to start a stopped instance, also with ``{account}``
      substituted. If empty, EventBridge Scheduler is not used.
    - ``profile``: a profile in the user's AWS configuration.
    - ``endpoint``: a URL to use for every service.
    - ``embedded``: if true, send fake credentials, and ignore profiles and the environment.
    - ``group_tag``: the tag used to group instances that are not in an Auto Scaling group.
    - ``page_size``: the page size for list requests.
    - ``connect``, ``timeout``: the connect and read timeouts of each request, in seconds.
    - ``min_size``: if true, faults must not take an Auto Scaling group below its MinSize.
    - ``allow_ecs_hosts``: if true, faults may affect the instances that run ECS tasks.
    - ``load_balancer_metrics``: if true, faults are also judged by their load balancers' metrics.
    - ``marked``: the kinds of target to search for marks (signed records of active faults), based on the configured
      faults. Instances and Auto Scaling groups are always searched.
    - ``fleet``, ``key``: the name and key used to sign marks.
    """

    regions: tuple[str, ...]
    accounts: tuple[str, ...] = ()
    role: str = ""
    external_id: str = ""
    scheduler_role: str = ""
    profile: str = ""
    endpoint: str = ""
    embedded: bool = False
    group_tag: str = "simian-army/group"
    page_size: int = 200
    connect: float = 3.0
    timeout: float = 10.0
    min_size: bool = True
    fleet: str = ""
    key: bytes = field(default=b"", repr=False)
    marked: tuple[str, ...] = ()
    allow_ecs_hosts: bool = False
    load_balancer_metrics: bool = False

    def check(self) -> None:
        """Check that the settings are consistent.

        Raises:
            ConfigError: a required setting is missing.
        """
        mistakes: list[Mistake] = []
        if not self.regions:
            mistakes.append(
                Mistake("simian.yaml", 0, "platforms.aws.regions", "no regions are set", "for example, [eu-west-1]")
            )
        if ACCOUNT in self.role and not self.accounts:
            why = "required when `role` contains the {account} placeholder"
            mistakes.append(Mistake("simian.yaml", 0, "platforms.aws.accounts", why, "list the account IDs"))
        if len(self.accounts) > 1 and ACCOUNT not in self.role:
            why = "when several accounts are listed, the role ARN must contain the {account} placeholder"
            fix = "set it to arn:aws:iam::{account}:role/NAME"
            mistakes.append(Mistake("simian.yaml", 0, "platforms.aws.role", why, fix))
        if mistakes:
            raise ConfigError(mistakes)
