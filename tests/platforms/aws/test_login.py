"""The credentials that the AWS adapter uses, and its restriction to the configured accounts."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from simian_army.core.model.entities import Fault, Identity, Target
from simian_army.core.util.errors import ConfigError, Forbidden, PlatformError
from simian_army.testing import FakeClock
from tests.platforms.aws.stub import (
    action_of,
    actions_of,
    answer,
    caller,
    form_of,
    instance,
    query_error,
    reservations,
    serving,
)
from tests.platforms.aws.world import AWAY, HOME, INSTANCE, NORTH, World, connected, mark_of
from tests.stub_server import Reply, Request

ROLE = "arn:aws:iam::{account}:role/monkeys"
TARGET = Target("aws", "instance", f"arn:aws:ec2:{NORTH}:{HOME}:instance/i-1", "i-1", "", "", None, {})
ONE_INSTANCE = reservations(instance("i-1"))


def role_credentials(seconds: float) -> Reply:
    """The answer to AssumeRole: credentials that last so long."""
    ends = (datetime.now(UTC) + timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%SZ")  # noqa: TID251 - as STS does
    keys = "<AccessKeyId>ASIAX</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"
    return answer("AssumeRole", f"<Credentials>{keys}<Expiration>{ends}</Expiration></Credentials>")


@pytest.mark.slow
def test_each_account_is_entered_by_its_role(world: World) -> None:
    here = world.start()
    there = world.start(account=AWAY)
    with world.connected(accounts=(HOME, AWAY), role=ROLE) as aws:
        found = {target.name: target for target in aws.find(INSTANCE)}
        scopes = {name: target.scope for name, target in found.items()}
        assert scopes == {here: f"{HOME}/{NORTH}", there: f"{AWAY}/{NORTH}"}
        away = found[there]
        assert away.id == f"arn:aws:ec2:{NORTH}:{AWAY}:instance/{there}"
        assert [identity.id for identity in aws.identities()] == [HOME, AWAY]
        assert aws.identity(away).id == AWAY
        aws.mark(away, mark_of(Fault("instance-stop", away, undo={})))
        assert [target.id for target, _ in aws.marked()] == [away.id]
        assert aws.stop(away) == "running"
        assert world.instances()[here]["state"] == "running"
    with serving(lambda _: ONE_INSTANCE, lambda: caller(HOME, "aws-cn")) as stub:
        with connected(stub.url, regions=("cn-north-1",)) as aws:  # without accounts it is that of the credentials
            assert aws.find(INSTANCE)[0].id == f"arn:aws-cn:ec2:cn-north-1:{HOME}:instance/i-1"
            assert aws.identities() == (Identity("aws", HOME, stub.url, embedded=True),)


@pytest.mark.parametrize("role", ["", ROLE])
def test_credentials_of_another_account_do_nothing(role: str) -> None:
    with serving(lambda _: role_credentials(3600), lambda: caller(AWAY)) as stub:
        with connected(stub.url, accounts=(HOME,), role=role) as aws:
            for ask in (
                lambda: aws.find(INSTANCE),
                lambda: aws.get(TARGET),
                lambda: aws.stop(TARGET),
                lambda: list(aws.marked()),
                aws.identities,
            ):
                with pytest.raises(PlatformError, match=rf"to account {AWAY}, not to {HOME}"):
                    ask()
            assert [line.holds for line in aws.check([])] == [False]
    assert {action_of(call) for call in stub.requests} <= {"GetCallerIdentity", "AssumeRole"}


def test_the_account_is_proved_once_by_all_threads_and_again_each_minute() -> None:
    clock = FakeClock()
    account = [HOME]
    regions = tuple(f"eu-west-{number}" for number in range(1, 7))
    with serving(lambda _: ONE_INSTANCE, lambda: caller(account[0])) as stub:

        def proofs() -> int:
            return [action_of(call) for call in stub.requests].count("GetCallerIdentity")

        with connected(stub.url, regions=regions, accounts=(HOME,), clock=clock) as aws:
            assert len(aws.find(INSTANCE)) == 6
            aws.identities()
            assert (action_of(stub.requests[0]), proofs()) == ("GetCallerIdentity", 1)
            clock.advance(61)
            aws.find(INSTANCE)
            assert proofs() == 1
            aws.identities()
            assert proofs() == 2
            account[0] = AWAY
            clock.advance(61)
            with pytest.raises(PlatformError, match=AWAY):
                aws.identities()
            requests = len(actions_of(stub))
            with pytest.raises(PlatformError, match=AWAY):
                aws.find(INSTANCE)
            assert len(actions_of(stub)) == requests


def test_a_role_is_assumed_with_its_external_id_and_again_before_it_expires() -> None:
    for seconds, renewed in ((3600, False), (120, True)):

        def answer_call(call: Request, seconds: int = seconds) -> Reply:
            return role_credentials(seconds) if action_of(call) == "AssumeRole" else ONE_INSTANCE

        with serving(answer_call) as stub:
            with connected(stub.url, accounts=(HOME,), role=ROLE, external_id="secret-1") as aws:
                aws.find(INSTANCE)
                first = actions_of(stub).count("AssumeRole")
                aws.find(INSTANCE)
                assert (actions_of(stub).count("AssumeRole") > first) is renewed
        assume = next(call for call in stub.requests if action_of(call) == "AssumeRole")
        assert (form_of(assume)["RoleArn"], form_of(assume)["ExternalId"]) == (ROLE.format(account=HOME), "secret-1")
        assert form_of(assume)["RoleSessionName"] == "simian-army-shop"
        assert "ASIAX/" in stub.requests[-1].headers["authorization"]
    with serving(lambda _: query_error("AccessDenied", "not you", 403)) as stub:
        with connected(stub.url, accounts=(HOME,), role=ROLE) as aws:
            with pytest.raises(Forbidden, match=r"arn:aws:iam::.*:role/monkeys.*add the action sts:AssumeRole"):
                aws.stop(TARGET)
    assert set(actions_of(stub)) == {"AssumeRole"}


@pytest.mark.parametrize("role", ["", ROLE])
def test_credentials_that_aws_no_longer_accepts_are_read_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, role: str
) -> None:
    file = tmp_path / "credentials"
    for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN", "PROFILE"):
        monkeypatch.delenv(f"AWS_{name}", raising=False)
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
        monkeypatch.setenv(name, str(file))

    def log_in(key: str) -> None:
        file.write_text(f"[default]\naws_access_key_id = {key}\naws_secret_access_key = s\n")

    def answer_call(call: Request) -> Reply:
        if "AKIAOLD/" in call.headers["authorization"]:
            return query_error("ExpiredToken", "it has expired", 403)
        return role_credentials(3600) if action_of(call) == "AssumeRole" else ONE_INSTANCE

    log_in("AKIAOLD")
    with serving(answer_call) as stub:
        with connected(stub.url, accounts=(HOME,), role=role, embedded=False) as aws:
            with pytest.raises(Forbidden, match="renew the credentials"):
                aws.find(INSTANCE)
            log_in("AKIANEW")
            assert len(aws.find(INSTANCE)) == 1
    assert action_of(stub.requests[-2]) == "GetCallerIdentity", "the new ones may belong to another account"


def test_settings_that_cannot_be_used_are_mistakes() -> None:
    for options, key in (
        ({"regions": ()}, "regions"),
        ({"role": ROLE}, "accounts"),
        ({"accounts": (HOME, AWAY)}, "role"),
        ({"embedded": False, "profile": "nobody"}, "profile"),
    ):
        with pytest.raises(ConfigError, match=f"platforms.aws.{key}"), connected("http://127.0.0.1", **options):
            pass


def test_without_credentials_nothing_is_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    with serving(lambda _: ONE_INSTANCE) as stub, connected(stub.url, embedded=False) as aws:
        with pytest.raises(Forbidden, match=r"log in again, set platforms\.aws\.profile"):
            aws.find(INSTANCE)
    assert stub.requests == []
