"""The ``platforms`` section of simian.yaml: the clusters, accounts and servers to inject faults into."""

import re
from collections.abc import Iterator, Mapping
from datetime import timedelta
from fnmatch import fnmatchcase
from itertools import product
from typing import Annotated, Any

from simian_army.config.key_types import Duration, Names, NamespacePatterns, Patterns, Some, optional_section
from simian_army.config.model import (
    AfterValidator,
    Field,
    LocatedError,
    SecretStr,
    Section,
    ValidationInfo,
    field_validator,
    model_validator,
)
from simian_army.core.evidence.packets import NETNS_PATH, parse_network
from simian_army.core.model.kubernetes.label_selectors import KEY, VALUE
from simian_army.core.model.outbound_ports import parse_port
from simian_army.core.plugins.ports.kubernetes import HOG_IMAGE, TOXIPROXY
from simian_army.core.util.text import normalize_server_url, quoted, split_url, suggest_or_list

_ACCOUNT = re.compile(r"\d{12}")
AWS_REGION = re.compile(r"[a-z]{2,6}(-[a-z]+)+-\d+")
_ROLE = re.compile(r"arn:aws[a-z-]*:iam::(\d{12}|\{account\}):role/\S+")
_IMAGE = re.compile(r"[\w.:/@\[\]-]+")
_NAMESPACE = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_HOST = re.compile(r"!?[a-z0-9.*?\[\]!-]+")


class ProxyPods(Section):
    """Settings for the proxy pods that latency faults use to slow down connections."""

    sidecar: str = Field(
        default="",
        description="The Simian Army image, with a tag or digest. Required unless the Helm chart sets it.",
    )
    toxiproxy: str = Field(default=TOXIPROXY, min_length=1, description="The toxiproxy image, with a tag or digest.")
    pull_secrets: Names = Field(
        default=(),
        description="Image pull Secrets for all pods created by faults. Each must exist in the target's namespace.",
    )
    hosts: Hosts = Field(default=(), description="External hosts that `dependency-latency` is allowed to affect.")

    @field_validator("sidecar", "toxiproxy")
    @classmethod
    def _check_image(cls, value: str) -> str:
        if value:
            check_image(value)
        return value


def check_hosts(value: Names) -> Names:
    """Validate an allowlist of external hosts and return it. Wildcards such as ``*.example.com`` are accepted."""
    for number, pattern in enumerate(value):
        if not _HOST.fullmatch(pattern):
            host = re.sub(r"[:/].*", "", re.sub(r"^\w+://", "", pattern)).lower()
            hint = f"use {host}" if _HOST.fullmatch(host) else "use a value such as db.example.com"
            raise LocatedError([(f"[{number}]", f"{quoted(pattern)} is not a valid host name", hint)])
    if value and all(pattern.startswith("!") for pattern in value):
        raise ValueError(
            'a list with only exclusions would allow all other hosts: add the allowed hosts, such as "*.example.com"'
        )
    return value


Hosts = Annotated[Patterns, AfterValidator(check_hosts)]


class Injector(Section):
    """Settings for the privileged pods of packet faults."""

    namespace: str = Field(default="", description="A namespace for injector pods only. Setting it allows them.")
    netns_path: str = Field(default=NETNS_PATH, description="The nodes' folder of network namespaces.")
    selinux_type: str = Field(default="", description="The injectors' SELinux type, such as `spc_t`.")
    apparmor_unconfined: bool = Field(default=False, description="Run injectors without an AppArmor profile.")
    exempt: Names = Field(
        default=(), description="More IP addresses or CIDRs that the kubelet's probes come from. No fault affects them."
    )
    cpu_millicores: int = Field(
        default=0,
        ge=0,
        le=1000,
        description="Each injector's CPU request. It speeds up the start on a busy node, but a full node rejects it.",
    )
    outbound_ports: tuple[int | str, ...] = Field(
        default=(),
        description="More ports that `outbound-blackhole` may cut off, such as `postgres`. DNS, HTTP, HTTPS, Redis and "
        "Memcached are always allowed.",
    )

    @field_validator("namespace")
    @classmethod
    def _check_namespace(cls, value: str) -> str:
        is_shared = value == "default" or value.startswith("kube-")
        if value and (is_shared or not _NAMESPACE.fullmatch(value)):
            raise ValueError(f"{quoted(value)} cannot be the injectors' namespace: use a name such as simian-injectors")
        return value

    @field_validator("netns_path")
    @classmethod
    def _check_path(cls, value: str) -> str:
        if not (value.startswith("/") and value.endswith("netns")):  # its parent may hold the runtime's socket
            raise ValueError(f"{quoted(value)} is not a folder of network namespaces: use a path such as {NETNS_PATH}")
        return value

    @field_validator("exempt")
    @classmethod
    def _check_networks(cls, value: Names) -> Names:
        networks = list[str]()
        for number, text in enumerate(value):
            try:
                networks.append(parse_network(text))
            except ValueError:
                problem = f"{quoted(text)} is not a valid IP address or CIDR"
                raise LocatedError([(f"[{number}]", problem, "use a value such as 10.0.0.2 or 10.0.0.0/28")]) from None
        return tuple(networks)

    @field_validator("outbound_ports")
    @classmethod
    def _check_ports(cls, value: tuple[int | str, ...]) -> tuple[int, ...]:
        ports = list[int]()
        for number, item in enumerate(value):
            try:
                ports.append(parse_port(item))
            except ValueError as error:
                raise LocatedError([(f"[{number}]", f"{quoted(str(item))} is not a port", str(error))]) from None
        return tuple(ports)


class Kubernetes(Section):
    """One Kubernetes cluster."""

    context: str = Field(
        default="", description="A kubeconfig context, or `in-cluster`. Required unless `embedded` is true."
    )
    embedded: bool = Field(
        default=False,
        description="Use a simulated cluster instead of a real one. It exists only while the command runs.",
    )
    cluster_uid: str = Field(
        default="",
        description="UID of the kube-system namespace, as shown by `simian check`. Required except for dry runs.",
    )
    cluster_network: bool = Field(
        default=False,
        description="Set to true if this machine is on the cluster's network, so that test requests may be sent to "
        "Services and pods. Implied by `context: in-cluster`.",
    )
    server: str = Field(
        default="", description="Expected API server URL. A kubeconfig context with a different URL is rejected."
    )
    namespaces: Annotated[NamespacePatterns, Some] = Field(
        default=("*",), description="Namespaces to search for targets."
    )
    page_size: int = Field(
        default=500,
        ge=1,
        le=10_000,
        description="Number of objects per page in list requests.",
    )
    timeout: Duration = Field(default=timedelta(seconds=5), description="Request timeout.")
    exec: bool = Field(
        default=False, description="Allow `container-crash`, `container-kill` and `exec` to run commands in containers."
    )
    read_all_namespaces: bool = Field(
        default=False,
        description=(
            "Let the agent read pods, their owners and Events outside `namespaces`, for the `preemption` guard."
        ),
    )
    search_configmaps: bool | None = Field(
        default=None,
        description=(
            "If true, also search ConfigMaps when looking for a Service's callers. Unless it is false, `simian test` "
            "searches the ConfigMaps that the workload refers to."
        ),
    )
    labels: Labels = Field(
        default={},
        description="Labels to add to every object that the agent or a fault creates.",
        examples=["{cost-centre: shop}"],
    )
    annotations: Mapping[str, str] = Field(
        default={}, description="Annotations for every object that the agent or a fault creates."
    )
    proxy_pods: ProxyPods = optional_section(
        "Settings for the proxy pods created by the `service-latency` and `dependency-latency` faults."
    )
    injector: Injector = optional_section("Privileged pods for packet faults, such as `pod-blackhole`. Off by default.")
    hog_image: str = Field(default=HOG_IMAGE, description="The default image of `cpu-hog` and `memory-hog`.")

    @field_validator("hog_image")
    @classmethod
    def _check_image(cls, value: str) -> str:
        check_image(value)
        return value

    @field_validator("server")
    @classmethod
    def _check_server(cls, value: str) -> str:
        return value and normalize_server_url(value)

    @field_validator("annotations")
    @classmethod
    def _check_annotations(cls, annotations: Mapping[str, str]) -> Mapping[str, str]:
        for key in annotations:
            check_key(key)
        return annotations

    @model_validator(mode="after")
    def _check_keys(self) -> Kubernetes:
        if bool(self.context) == self.embedded:
            raise ValueError(
                "specify exactly one cluster: set either `context` (a kubeconfig context, or in-cluster) or "
                "`embedded: true`"
            )
        if self.embedded and self.server:
            problem = (
                "`server` cannot be set with `embedded: true`, because the simulated cluster's port changes on every "
                "start"
            )
            raise LocatedError([("server", problem, "remove `server`")])
        return self


class Aws(Section):
    """One or more AWS accounts."""

    regions: Names = Field(default=(), description="Regions to search for targets. Required unless `embedded` is true.")
    accounts: Names = Field(
        default=(),
        description="Allowed account IDs, as quoted 12-digit strings. Required unless this is a dry run.",
    )
    role: str = Field(
        default="",
        description="Role to assume: `arn:aws:iam::{account}:role/NAME`. Required if you list more than one account.",
    )
    external_id: SecretStr = Field(default=SecretStr(""), description="External ID for assuming `role`.")
    scheduler_role: str = Field(
        default="",
        description="Role that EventBridge Scheduler uses to restart a stopped instance if the agent fails to do so.",
    )
    profile: str = Field(default="", description="AWS profile name.")
    endpoint: str = Field(default="", description="Custom AWS endpoint URL.")
    embedded: bool = Field(
        default=False, description="Use a built-in AWS emulator, which exists only while the command runs."
    )
    group_tag: str = Field(
        default="simian-army/group",
        min_length=1,
        max_length=128,
        description="Tag used to group instances that are not in an Auto Scaling group.",
    )
    load_balancer_metrics: bool = Field(
        default=False,
        description=(
            "Judge faults on Auto Scaling groups and ECS services by the requests that their Application Load "
            "Balancers count. CloudWatch bills the reads."
        ),
    )
    page_size: int = Field(default=200, ge=5, le=1000, description="Number of results per page in list requests.")
    connect_timeout: Duration = Field(default=timedelta(seconds=3), description="Connection timeout.")
    timeout: Duration = Field(default=timedelta(seconds=10), description="Response timeout.")

    @field_validator("regions")
    @classmethod
    def _check_regions(cls, value: Names) -> Names:
        for region in value:
            if not AWS_REGION.fullmatch(region):
                raise ValueError(f"{region!r} is not an AWS region: use a value such as eu-west-1")
        return value

    @field_validator("accounts", mode="before")
    @classmethod
    def _check_accounts(cls, value: Any) -> Any:
        for account in value if isinstance(value, list | tuple) else ():
            if not isinstance(account, str) or not _ACCOUNT.fullmatch(account):
                raise ValueError(
                    f'{account!r} is not an AWS account ID: use 12 digits in quotes, such as "123456789012"'
                )
        return value

    @field_validator("endpoint")
    @classmethod
    def _check_endpoint(cls, value: str) -> str:
        return _normalize_url(value) if value else value

    @field_validator("scheduler_role")
    @classmethod
    def _check_scheduler_role(cls, value: str, info: ValidationInfo) -> str:
        if not value:
            return value
        account = _account_of_role(value)
        other_accounts = set(info.data.get("accounts", ())) - {account}
        if account != "{account}" and other_accounts:
            # EventBridge Scheduler accepts only roles of its own account
            raise ValueError(
                f"this role is in account {account}, but `accounts` lists {' and '.join(sorted(other_accounts))}: "
                "replace the account ID with the placeholder {account}, and create the role in each account"
            )
        return value

    @model_validator(mode="after")
    def _check_keys(self) -> Aws:
        if self.embedded:
            return self
        if not self.regions:
            raise ValueError("at least one region is required, for example `regions: [eu-west-1]`")
        if self.role:
            _account_of_role(self.role)  # raises an error if the ARN is invalid
        if len(self.accounts) > 1 and "{account}" not in self.role:
            raise ValueError(
                "each of the listed accounts needs its own role: set `role` to arn:aws:iam::{account}:role/NAME "
                "({account} is filled in automatically)"
            )
        return self


class Toxiproxy(Section):
    """One or more toxiproxy servers."""

    endpoints: Names = Field(default=(), description="URLs of the toxiproxy APIs. Required unless `embedded` is true.")
    opt_in: Patterns = Field(default=(), description="Names of the proxies that are opted in to faults.")
    embedded: bool = Field(
        default=False, description="Use a built-in toxiproxy, which exists only while the command runs."
    )
    timeout: Duration = Field(default=timedelta(seconds=3), description="Request timeout.")

    @field_validator("endpoints")
    @classmethod
    def _check_endpoints(cls, value: Names) -> Names:
        return tuple(_normalize_url(url) for url in value)

    @model_validator(mode="after")
    def _check_keys(self) -> Toxiproxy:
        if bool(self.endpoints) == self.embedded:
            raise ValueError('set either `endpoints` (for example, ["http://127.0.0.1:8474"]) or `embedded: true`')
        return self


class Platforms(Section):
    """The platforms on which faults are injected. At least one is required."""

    kubernetes: Kubernetes | None = Field(default=None, description="A Kubernetes cluster.")
    aws: Aws | None = Field(default=None, description="AWS accounts.")
    toxiproxy: Toxiproxy | None = Field(default=None, description="Toxiproxy servers.")

    @property
    def given(self) -> dict[str, Kubernetes | Aws | Toxiproxy]:
        """Return the configured platforms by name."""
        sections = {"kubernetes": self.kubernetes, "aws": self.aws, "toxiproxy": self.toxiproxy}
        return {name: platform for name, platform in sections.items() if platform is not None}

    @property
    def cluster_uid(self) -> str:
        """Return the Kubernetes cluster's UID, or an empty string if the cluster is simulated or not configured."""
        return self.kubernetes.cluster_uid if self.kubernetes and not self.kubernetes.embedded else ""

    @property
    def embedded(self) -> bool:
        """Return True if every platform is embedded: a local simulation that ends when this process exits."""
        return all(platform.embedded for platform in self.given.values())

    @property
    def timeout(self) -> float:
        """Return the longest API request timeout of any configured platform, in seconds, including connection time."""
        limits = [
            section.timeout + getattr(section, "connect_timeout", timedelta(0)) for section in self.given.values()
        ]
        return max(limits).total_seconds()

    def unmatched(self, platform: str, key: str, patterns: Names) -> Iterator[tuple[str, str, str]]:
        """Check that each pattern matches a configured AWS region or toxiproxy endpoint.

        Yield (key, message, suggestion) for each pattern that matches nothing.
        """
        scopes = self._scopes(platform)
        if not scopes:
            return

        for number, pattern in enumerate(patterns):
            name = pattern.removeprefix("!")
            # Match in both directions, because a scope may have a wildcard too, as in */eu-west-1.
            if any(fnmatchcase(scope, name) or fnmatchcase(name, scope) for scope in scopes):
                continue
            without_account = pattern.rpartition("/")[2]
            if pattern.startswith("!") and "*" in without_account:
                continue  # an exclusion such as !us-* is valid even if it matches nothing yet

            choices = dict.fromkeys(scope.rpartition("/")[2] for scope in scopes)
            problem = f"{name.removeprefix('*/')} is not listed in platforms.{platform}"
            yield f"{key}[{number}]", problem, suggest_or_list(without_account, choices)

    def _scopes(self, platform: str) -> list[str]:
        """Return the configured ``ACCOUNT/REGION`` pairs for AWS, or the ``HOST:PORT`` addresses for toxiproxy."""
        if platform == "aws" and self.aws:
            accounts = self.aws.accounts or ("*",)
            return [f"{account}/{region}" for region, account in product(self.aws.regions, accounts)]
        if platform == "toxiproxy" and self.toxiproxy:
            return [split_url(url).netloc for url in self.toxiproxy.endpoints]
        return []

    @model_validator(mode="after")
    def _check_platforms(self) -> Platforms:
        if not self.given:
            raise ValueError("configure at least one platform: kubernetes, aws or toxiproxy")
        if len({platform.embedded for platform in self.given.values()}) > 1:
            raise ValueError(
                "embedded and real platforms cannot be mixed in one configuration, because simulated and real faults "
                "would be indistinguishable in the ledger"
            )
        return self


def _check_labels(labels: Mapping[str, str]) -> Mapping[str, str]:
    """Return the labels, or raise ``ValueError`` unless every key and value is valid in a Kubernetes label."""
    for key, value in labels.items():
        check_key(key)
        if not VALUE.fullmatch(value):
            raise ValueError(
                f"{quoted(value)} is not a valid label value: use up to 63 letters, digits, hyphens, underscores "
                "and dots"
            )
    return labels


Labels = Annotated[Mapping[str, str], AfterValidator(_check_labels)]


def check_key(key: str) -> None:
    """Validate a label or annotation key. An invalid key would make the API server reject every object we create.

    Raises:
        ValueError: the key is not allowed.
    """
    if not KEY.fullmatch(key):
        raise ValueError(f"{quoted(key)} is not a valid label or annotation key: use a key such as cost-centre")
    if key.startswith("simian-army/"):
        raise ValueError(f"{key} is reserved for Simian Army: remove it")


def check_image(image: str) -> None:
    """Check that an image reference has a tag or digest. Without one, Kubernetes would run the latest image.

    Raises:
        ValueError: the reference is invalid. The message suggests a fix.
    """
    if not _IMAGE.fullmatch(image) or "://" in image:
        raise ValueError(
            f"{quoted(image)} is not a valid image reference: use a value such as "
            "registry.example.com/simian-army:VERSION"
        )
    name = image.rpartition("/")[2]  # without the registry, whose port also has a colon
    if ":" not in name and "@" not in name:
        raise ValueError(f"{quoted(image)} has no version: add a tag or digest, for example {image}:VERSION")


def _account_of_role(role: str) -> str:
    """Return the account ID or placeholder in a role's ARN, or raise ``ValueError`` if the ARN is invalid."""
    if match := _ROLE.fullmatch(role):
        return match[1]
    raise ValueError(
        f"{role!r} is not a role ARN: use arn:aws:iam::{{account}}:role/NAME, and keep the "
        "{account} placeholder as is"
    )


def _normalize_url(url: str) -> str:
    parts = split_url(url)
    is_http = parts.scheme in ("http", "https")
    has_path_or_query = parts.path not in ("", "/") or parts.query
    if not is_http or not parts.hostname or has_path_or_query:
        raise ValueError(
            f"{quoted(url)} is not a valid server URL: use only the scheme, host and port, for example "
            "http://127.0.0.1:8474"
        )
    return f"{parts.scheme}://{parts.netloc}".lower()
