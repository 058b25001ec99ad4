"""Create boto3 sessions and clients with the configured credentials, time limits and retries."""

import logging
import os
from collections.abc import Callable
from typing import Any, NamedTuple

import boto3
import botocore.session as core
from botocore import httpsession
from botocore.config import Config
from botocore.configprovider import BOTOCORE_DEFAUT_SESSION_VARIABLES as VARIABLES
from botocore.credentials import Credentials, DeferredRefreshableCredentials
from botocore.exceptions import BotoCoreError

from simian_army.core.util.errors import ConfigError, Mistake, PlatformError
from simian_army.core.util.tls import patch_context_factory
from simian_army.core.util.values import Value
from simian_army.platforms import user_agent
from simian_army.platforms.aws.request import Call, error_of, send
from simian_army.platforms.aws.settings import AwsSettings

READ_ATTEMPTS = 3
"""The maximum number of attempts for a read request. Write requests are never retried."""

_MAX_CONNECTIONS = 16
_MAX_SESSION_NAME = 64

type Load = Callable[[], Any]
"""A function that returns AWS credentials, or None if there are none."""


class ClientKey(NamedTuple):
    """The cache key for an AWS client. ``act`` is true for a client that sends mutating requests."""

    service: str
    region: str
    act: bool = False


def loader(settings: AwsSettings) -> Load:
    """Return a function that loads the configured credentials. The embedded AWS simulator gets fake credentials.

    Raises:
        ConfigError: the configured AWS profile does not exist, or the AWS configuration files cannot be read.
    """
    if settings.embedded:
        return lambda: Credentials("embedded", "embedded")
    try:
        session = boto3.Session(botocore_session=_core(settings), profile_name=settings.profile or None)
    except BotoCoreError as error:
        why = f"cannot load the AWS configuration: {error}"
        fix = "see `aws configure list-profiles`"
        raise ConfigError([Mistake("simian.yaml", 0, "platforms.aws.profile", why, fix)]) from error
    load: Load = session.get_credentials
    return load


def session(settings: AwsSettings, load: Load) -> Any:
    """Return a session that uses the credentials from ``load``.

    Timestamps are left unparsed, so that one invalid value does not make a whole API response unreadable.
    """
    core = _core(settings)
    core.get_component("response_parser_factory").set_parser_defaults(timestamp_parser=str)
    core.register_component("credential_provider", _Provider(load))
    return boto3.Session(botocore_session=core, profile_name=settings.profile or None)


def role(settings: AwsSettings, sts_client: Callable[[], Any], account: str) -> Load:
    """Return a function that assumes the configured role in ``account``, with credentials that refresh automatically.

    ``sts_client`` returns the client that assumes the role.
    """
    # botocore logs a traceback for each failed refresh, which we already report as an error.
    logging.getLogger("botocore.credentials").setLevel(logging.ERROR)
    name = f"simian-army-{settings.fleet}"[:_MAX_SESSION_NAME].rstrip("-")
    params = {"RoleArn": settings.role.format(account=account), "RoleSessionName": name}
    if settings.external_id:
        params["ExternalId"] = settings.external_id

    def renew() -> dict[str, str]:
        sts = sts_client()
        call = Call("sts", "AssumeRole", params, where=params["RoleArn"], host=str(sts.meta.endpoint_url))
        answer = send(sts, call).get("Credentials")
        if not isinstance(answer, dict):
            raise PlatformError(f"{call}: the response contains no credentials")
        names = {"access_key": "AccessKeyId", "secret_key": "SecretAccessKey", "token": "SessionToken"}
        return {name: str(answer.get(key, "")) for name, key in {**names, "expiry_time": "Expiration"}.items()}

    credentials = DeferredRefreshableCredentials(renew, "assume-role")
    return lambda: credentials


def client(settings: AwsSettings, session: Any, key: ClientKey) -> Any:
    """Create a client with the configured time limits and endpoint, without connecting. Not thread-safe.

    Raises:
        Forbidden, PlatformError: the credentials cannot be loaded, or the configuration is invalid.
    """
    # By default, boto3 resends a request that gets no response, even a termination.
    retries = {"total_max_attempts": 1, "mode": "standard"}
    if not key.act:
        retries = {"total_max_attempts": READ_ATTEMPTS, "mode": "adaptive"}
    config = Config(
        connect_timeout=settings.connect,
        read_timeout=settings.timeout,
        retries=retries,
        max_pool_connections=_MAX_CONNECTIONS,
        user_agent_extra=user_agent(),
        proxies={} if settings.embedded else None,
    )
    endpoint = settings.endpoint or None
    try:
        return session.client(key.service, region_name=key.region, endpoint_url=endpoint, config=config)
    except Exception as error:
        # this loads the credentials, which can raise exceptions of any type
        raise error_of(Call(key.service, "*", where=key.region, host=settings.endpoint or "AWS"), error) from error


class _Provider(Value):
    load_credentials: Load


def _core(settings: AwsSettings) -> Any:
    if not settings.embedded:
        patch_context_factory(httpsession, "create_urllib3_context")
        return core.Session()
    # The embedded AWS must not pick up the user's real settings from variables or files.
    without_environment = {name: (None, None, default, kind) for name, (_, _, default, kind) in VARIABLES.items()}
    no_file = (None, None, os.devnull, None)
    return core.Session({**without_environment, "config_file": no_file, "credentials_file": no_file})
