"""Add and remove the tags that mark a resource as having an active fault, handling concurrent tag changes."""

import threading
from collections.abc import Callable, Mapping
from typing import Any

from msgspec import field

from simian_army.core.model import marks
from simian_army.core.model.entities import Mark, Target
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import NOTHING_CHANGED, Forbidden, Gone, Refused, Unknown
from simian_army.core.util.values import Value
from simian_army.platforms.aws import marks as aws_marks
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.facts import tag_list
from simian_army.platforms.aws.groups import Arn
from simian_army.platforms.aws.resources import RESOURCES

MAX_READS = 5
"""The maximum number of attempts to verify that a fault's tags were written.

Retries are needed because AWS tags are eventually consistent.
"""

PAUSE = 0.4
"""The delay between attempts to read back a fault's newly written tags, in seconds."""

_TYPE = "auto-scaling-group"


class WrittenMarks(Value):
    """Tracks the fault tags (marks) that this process has added to AWS resources and not yet removed. Thread-safe.

    AWS tags are eventually consistent, so a revert may not see tags that were just written. The revert must delete
    those tags anyway.
    """

    _macs: set[str] = field(default_factory=set)

    def __contains__(self, mark: Mark) -> bool:
        return mark.mac in self._macs

    def add(self, mark: Mark) -> None:
        """Start tracking ``mark``, the record of an active fault. Call this before writing it to a resource's tags."""
        self._macs.add(mark.mac)

    def discard(self, mark: Mark) -> None:
        """Stop tracking a fault's mark, because its tags were removed from the resource or were never written."""
        self._macs.discard(mark.mac)

    def tags_to_remove(self, present: Mapping[str, str], mark: Mark) -> dict[str, str]:
        """Return the tags to delete in order to remove this fault's record from a resource.

        ``present`` holds the tags that AWS currently reports. It may lag behind recent writes, so the result also
        includes the tags that this process wrote for the fault.
        """
        visible = aws_marks.tags_to_remove(present, mark)
        if mark not in self or (not visible and aws_marks.mark_tags(present, mark.fleet)):
            return visible
        written = aws_marks.to_tags(mark)
        if aws_marks.fleets(present) - {mark.fleet}:
            del written[marks.LABEL]
        return {**written, **visible}


class Tagger(Value):
    """Adds and removes the tags that mark one AWS resource as having an active fault.

    ``tags`` is a function that returns the resource's current tags, or None if the resource no longer exists.
    """

    region_client: RegionClient
    arn: Arn
    target: Target
    tags: Callable[[], Mapping[str, str] | None]
    clock: Clock
    written: WrittenMarks = field(default_factory=WrittenMarks)

    def put(self, mark: Mark) -> None:
        """Write the fault's mark to the resource's tags, and read the tags back to verify it.

        Raises:
            Refused: another fault's mark is present, or the tag limit is reached. None of our tags are left behind.
            Gone, Forbidden, PlatformError, Unknown: a request failed.
        """
        new = aws_marks.to_tags(mark)
        present = self._read_tags()
        if aws_marks.describe(present) and not self._is_only_mark(present, new, mark):
            raise Refused(f"{self.target}: another fault is already active: {aws_marks.describe(present)}")
        aws_marks.check_room(present, new)
        # Remember the mark first: if the response is lost, the tags may still appear and must be removed.
        self.written.add(mark)
        try:
            self._write(new)
        except NOTHING_CHANGED:
            self.written.discard(mark)
            raise
        try:
            # AWS has no conditional tag writes, so a concurrent mark can be detected only afterwards.
            conflict = self._read_back(new, mark)
        except (Refused, Forbidden) as error:
            # A refusal would not be followed by a revert, so the mark would be left behind.
            raise Unknown(
                f"{self.target}: the fault's tags were written, but could not be verified or removed: {error}"
            ) from error
        if conflict is not None:
            raise Refused(
                f"{self.target}: the fault was not injected: the resource's tags differ from those that Simian Army "
                f"had just written (found {conflict})"
            )

    def take(self, mark: Mark, present: Mapping[str, str] | None = None) -> None:
        """Remove the tags that mark the fault. Pass the resource's current tags as ``present`` to avoid a read.

        Raises:
            Refused, Forbidden, PlatformError, Unknown: a request failed.
        """
        present = self.tags() if present is None else present
        left = {} if present is None else self.written.tags_to_remove(present, mark)
        if left:
            self._remove(left)
        self.written.discard(mark)

    def _remove(self, left: Mapping[str, str]) -> None:
        if resources := RESOURCES.get(self.target.kind):
            resources.remove_tags(self.region_client, self.target.id, left)
            return
        if self.arn.service == "ec2":
            # with a value given, EC2 deletes the tag only if it still has that value
            self.region_client.act("ec2", "DeleteTags", Resources=[self.arn.name], Tags=tag_list(left))
            return
        self.region_client.act("autoscaling", "DeleteTags", Tags=[self._on_group(key) for key in left])

    def _read_back(self, new: Mapping[str, str], mark: Mark) -> str | None:
        """Read the resource's tags back to verify that the new fault was recorded in them.

        Return None if the tags record this fault and no other. Otherwise, remove this fault's tags, and return a
        description of what was found.
        """
        present: Mapping[str, str] = {}
        for _ in range(MAX_READS):
            present = self._read_tags()
            if self._is_only_mark(present, new, mark):
                return None
            if aws_marks.mark_tags(present, mark.fleet).keys() >= new.keys() - {marks.LABEL} or self._has_foreign(
                present, mark
            ):
                break
            self.clock.wait(threading.Event(), PAUSE)
        self.take(mark)
        return aws_marks.describe(present) or "no mark"

    def _write(self, new: Mapping[str, str]) -> None:
        if resources := RESOURCES.get(self.target.kind):
            resources.write_tags(self.region_client, self.target.id, new)
            return
        if self.arn.service == "ec2":
            self.region_client.act("ec2", "CreateTags", Resources=[self.arn.name], Tags=tag_list(new))
            return
        # instances launched during the fault must not get the mark
        tags = [{**self._on_group(key), "Value": value, "PropagateAtLaunch": False} for key, value in new.items()]
        self.region_client.act("autoscaling", "CreateOrUpdateTags", Tags=tags)

    def _on_group(self, key: str) -> dict[str, Any]:
        return {"ResourceId": self.arn.name, "ResourceType": _TYPE, "Key": key}

    def _read_tags(self) -> Mapping[str, str]:
        tags = self.tags()
        if tags is None:
            raise Gone(f"{self.target}: not found")
        return tags

    def _is_only_mark(self, present: Mapping[str, str], new: Mapping[str, str], mark: Mark) -> bool:
        same = {**aws_marks.mark_tags(present, mark.fleet), marks.LABEL: present.get(marks.LABEL)} == new
        return same and not self._has_foreign(present, mark)

    def _has_foreign(self, present: Mapping[str, str], mark: Mark) -> bool:
        return bool(aws_marks.fleets(present) - {mark.fleet})
