"""A mark on an instance or group is a set of signed tags, written in one request and removed only by its own run."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest

from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Mark, Selector, Target
from simian_army.core.util.errors import Refused, Unknown
from simian_army.platforms.aws import marks as aws_marks
from simian_army.platforms.aws.platform import Aws
from tests.platforms.aws.stub import action_of, ec2, ec2_error, form_of, instance, reservations, serving
from tests.platforms.aws.world import INSTANCE, NORTH, SOUTH, World, connected, mark_of, named, only
from tests.stub_server import Reply, Request

TARGET = Target("aws", "instance", "arn:i-1", "i-1", "1/r", "", None, {})
MARK = mark_of(Fault("instance-stop", TARGET, undo={"state": "running", "why": "so that there are two tags of it"}))


def test_a_mark_is_read_from_the_tags_that_it_was_written_to() -> None:
    for undo in (MARK.undo, {"why": "x" * 1600}, {"why": "ä∑"}):
        mark = replace(MARK, undo=undo)
        tags = aws_marks.to_tags(mark)
        assert aws_marks.read_mark(dict(sorted(tags.items())), "shop") == mark
        assert all(len(value) <= 256 and len(key) <= 128 for key, value in tags.items())
    for too_long in (replace(MARK, undo={"why": "x" * 1800}), replace(MARK, fleet="f" * 120)):
        with pytest.raises(Refused, match="does not fit"):
            aws_marks.to_tags(too_long)
    tags = aws_marks.to_tags(MARK)
    full = {f"k{number}": "" for number in range(50 - len(tags))}
    aws_marks.check_room({**full, **tags, "aws:one": ""}, tags)
    with pytest.raises(Refused, match="3 tags .* 48 tags.* 50"):
        aws_marks.check_room({**full, "one": ""}, tags)


def test_only_the_tags_of_this_run_and_damaged_ones_are_removed() -> None:
    tags = aws_marks.to_tags(MARK)
    key = f"{marks.ANNOTATION}.shop.1"
    assert aws_marks.tags_to_remove({"app": "a", **tags}, MARK) == tags
    for other in (replace(MARK, run="run-2"), replace(MARK, kind="asg-suspend")):
        assert aws_marks.tags_to_remove({"app": "a", **tags}, other) == {}
    for damaged in ({**tags, key: "%%%"}, {**tags, f"{marks.ANNOTATION}.shop.9": ""}, {marks.LABEL: "true"}):
        assert aws_marks.read_mark(damaged, "shop") is None
        assert aws_marks.tags_to_remove(damaged, MARK) == damaged
    for fleet in ("sho", "shop.2", "shop-eu"):
        theirs = replace(MARK, fleet=fleet)
        both = {**tags, **aws_marks.to_tags(theirs)}
        assert (aws_marks.read_mark(both, "shop"), aws_marks.read_mark(both, fleet)) == (MARK, theirs)
        assert marks.LABEL not in aws_marks.tags_to_remove(both, MARK), "the other fleet still holds it"


@pytest.mark.slow
def test_new_members_do_not_inherit_the_mark_of_their_group(world: World) -> None:
    world.group("web", 1, app="web")
    with world.connected() as aws:
        target = only(aws, Selector("asg"))
        mark = mark_of(Fault("asg-suspend", target, undo={"processes": ["Launch"]}))
        aws.mark(target, mark)
        world.api("autoscaling").set_desired_capacity(AutoScalingGroupName="web", DesiredCapacity=2)
        assert [aws_marks.describe(member.labels) for member in aws.find(INSTANCE)] == ["", ""]
        assert [found for _, found in aws.marked()] == [mark]
        aws.unmark(target, mark)
        assert world.groups()["web"]["tags"] == {"app": "web"}


@pytest.mark.slow
def test_every_mark_of_this_fleet_is_found_and_a_forged_one_as_none(world: World) -> None:
    genuine, copied, damaged, other_fleet, bare = (world.start() for _ in range(5))
    south = world.start(region=SOUTH)
    with world.connected(regions=(NORTH, SOUTH)) as aws:
        targets = {target.name: target for target in aws.find(INSTANCE)}

        def mark(name: str, fleet: str = "shop") -> Mark:
            return mark_of(Fault("instance-stop", targets[name], undo={}), fleet=fleet)

        world.tag(copied, aws_marks.to_tags(mark(genuine)))
        world.tag(damaged, {**aws_marks.to_tags(mark(damaged)), f"{marks.ANNOTATION}.shop.1": "e30"})
        world.tag(other_fleet, aws_marks.to_tags(mark(other_fleet, "bank")))
        world.tag(bare, {marks.LABEL: "true"})
        for name in (copied, other_fleet, bare):
            with pytest.raises(Refused, match="another fault is already active"):
                aws.mark(targets[name], mark(name))
        assert world.writes() == []
        for name in (genuine, south):
            aws.mark(targets[name], mark(name))
        world.api("ec2").stop_instances(InstanceIds=[genuine])
        found = {target.name: mark and mark.run for target, mark in aws.marked()}
        assert found == {genuine: "run-1", copied: None, damaged: None, bare: None, south: "run-1"}
    with world.connected(key=b"another key, of the same fleet") as with_another_key:
        assert {mark for _, mark in with_another_key.marked()} == {None}


class TaggedInstance:
    """An instance whose tags somebody changes right after our own write; ``hidden`` reads do not show a write yet.

    Unless it ``answers``, a new tag is written and the answer is an error of the server.
    """

    def __init__(
        self, change: Callable[[dict[str, str]], None] = lambda _: None, hidden: int = 0, *, answers: bool = True
    ) -> None:
        self.tags: dict[str, str] = {}
        self.answers = answers
        self.change = change
        self.hidden = hidden
        self.hidden_left = 0

    def __call__(self, call: Request) -> Reply:
        keys = [key for key in form_of(call) if key.startswith("Tag.") and key.endswith(".Key")]
        written = {form_of(call)[key]: form_of(call).get(key.replace("Key", "Value"), "") for key in keys}
        if action_of(call) == "CreateTags":
            self.tags |= written
            self.change(self.tags)
            self.hidden_left = self.hidden
            if not self.answers:
                return ec2_error("InternalError", status=500)
        elif action_of(call) == "DeleteTags":
            self.tags = {key: value for key, value in self.tags.items() if written.get(key) != value}
        else:
            visible = {} if self.hidden_left else self.tags
            self.hidden_left = max(0, self.hidden_left - 1)
            return reservations(instance("i-1", **visible))
        return ec2(action_of(call), "<return>true</return>")


@contextmanager
def connected_to(tagged: TaggedInstance) -> Iterator[tuple[Aws, Target, Fault]]:
    with serving(tagged) as stub, connected(stub.url) as aws:
        target = named(aws, "i-1")
        yield aws, target, Fault("instance-stop", target, undo={"state": "running"})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("other", "words"), [({"run": "run-2"}, "run run-2"), ({"fleet": "bank"}, "of fleet bank")], ids=["run", "fleet"]
)
def test_of_two_that_mark_at_the_same_time_at_most_one_wins(other: dict[str, str], words: str) -> None:
    theirs: dict[str, str] = {}
    tagged = TaggedInstance(lambda tags: tags.update(theirs))
    with connected_to(tagged) as (aws, target, fault):
        theirs |= aws_marks.to_tags(mark_of(fault, **other))
        with pytest.raises(Refused, match=words):
            aws.mark(target, mark_of(fault))
    assert tagged.tags == theirs


@pytest.mark.slow
def test_a_mark_stands_once_it_can_be_read() -> None:
    late = TaggedInstance(hidden=2)
    with connected_to(late) as (aws, target, fault):
        aws.mark(target, mark_of(fault))
        assert late.tags == aws_marks.to_tags(mark_of(fault))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tagged", "error"),
    [
        (TaggedInstance(lambda tags: tags.clear()), Refused),
        (TaggedInstance(hidden=100), Refused),
        (TaggedInstance(hidden=100, answers=False), Unknown),
    ],
    ids=["removed by somebody", "shown too late", "without an answer"],
)
def test_a_mark_that_cannot_be_read_back_is_removed(tagged: TaggedInstance, error: type[Exception]) -> None:
    with connected_to(tagged) as (aws, target, fault):
        mark = mark_of(fault)
        with pytest.raises(error):
            aws.mark(target, mark)
        if error is Unknown:
            obj = aws.get(target)
            assert obj is not None and aws.has_mark(obj, mark), "a revert has something to remove"
            aws.unmark(target, mark)
            assert not aws.has_mark(obj, mark)
    assert tagged.tags == {}
