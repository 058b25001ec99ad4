"""Read the API server's audit log."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any


def write_policy(file: Path, unseen: Sequence[str]) -> None:
    """Write the audit policy. Requests by ``unseen`` users are omitted, which saves a hundred thousand lines.

    Evictions are logged with their body, which holds the target's uid, because the resulting deletion is not a separate
    request.
    """
    rules: list[dict[str, Any]] = [
        {"level": "None", "users": [*unseen, "system:apiserver"]},
        {"level": "None", "nonResourceURLs": ["/readyz*", "/livez*", "/healthz*"]},
        {"level": "RequestResponse", "resources": [{"group": "", "resources": ["pods/eviction"]}]},
        {"level": "Request", "verbs": ["delete", "patch", "update"]},
        {"level": "Metadata"},
    ]
    policy = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": rules}
    file.write_text(json.dumps(policy))


@dataclass(frozen=True, slots=True)
class Call:
    """A completed request, which was received ``at`` one time and ``done`` at another.

    ``uid`` is that of the precondition in the body (eviction, delete), else empty. ``resource`` has the subresource:
    ``pods/eviction``.
    """

    at: datetime
    done: datetime
    user: str
    agent: str
    verb: str
    resource: str
    namespace: str
    name: str
    code: int
    uid: str
    uri: str

    @property
    def writes(self) -> bool:
        """True if the request could change something, unlike a read, a dry run or an access review."""
        asks = self.resource.startswith(("selfsubject", "subjectaccess", "localsubject", "tokenreviews"))
        return self.verb not in {"get", "list", "watch"} and "dryRun=" not in self.uri and not asks

    @property
    def evicts(self) -> bool:
        """True if the request is a successful eviction."""
        return self.verb == "create" and self.resource == "pods/eviction" and self.code in {200, 201}


def calls(log: Path, offset: int = 0) -> Iterator[Call]:
    """Return the completed requests in the log, in order, starting at byte ``offset``."""
    with log.open("rb") as lines:
        lines.seek(offset)
        for line in lines:
            event = json.loads(line) if line.endswith(b"\n") else {"stage": "being written"}
            if event["stage"] in {"ResponseComplete", "Panic"}:
                yield _call(event)


def _call(event: dict[str, Any]) -> Call:
    target = event.get("objectRef", {})
    body = event.get("requestObject") or {}
    options = {**body, **body.get("deleteOptions", {})} if isinstance(body, dict) else {}
    return Call(
        at=datetime.fromisoformat(event["requestReceivedTimestamp"]),
        done=datetime.fromisoformat(event["stageTimestamp"]),
        user=event["user"].get("username", ""),
        agent=event.get("userAgent", ""),
        verb=event["verb"],
        resource="/".join(filter(None, (target.get("resource"), target.get("subresource")))),
        namespace=target.get("namespace", ""),
        name=target.get("name", ""),
        code=event.get("responseStatus", {}).get("code", 0),
        uid=options.get("preconditions", {}).get("uid", "") or target.get("uid", ""),
        uri=event.get("requestURI", ""),
    )
