"""Restore the state that an agent of commit baa5e88 left after a crash, in a ledger that an earlier one had created."""

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

from simian_army.core.model import marks
from simian_army.embedded.kube.server import KubeServer
from simian_army.embedded.kube.store import Key

Json = dict[str, Any]
SAVED = Path(__file__).with_name("crashed_agent")
MADE_ANEW = frozenset(
    {"ControllerRevision", "EndpointSlice", "Endpoints", "Event", "Lease", "ReplicaSet", "ServiceAccount"}
)


@contextmanager
def cluster_after_the_crash(folder: Path) -> Iterator[KubeServer]:
    """Start the cluster with every object as it was, uids and marks included; `folder` gets the way to it."""
    server = KubeServer(startup=0.05)
    for one in json.loads((SAVED / "cluster.json").read_text(encoding="utf-8")):
        kind = server.cluster.kinds.of(one["apiVersion"], one["kind"])
        metadata = one["metadata"]
        assert kind is not None
        server.cluster.store.put(Key(kind.id, metadata.get("namespace", ""), metadata["name"]), one)
    with server:
        connect(server, folder)
        config = (SAVED / "simian.yaml").read_text(encoding="utf-8")
        # On a busy machine, a response can take longer than the default timeout. This one still fits in the lease.
        config = config.replace("context: here", "context: here, timeout: 50s")
        (folder / "simian.yaml").write_text(config, encoding="utf-8")
        yield server


def put_ledger(folder: Path, name: str = "ledger.sql", dumps: Path = SAVED) -> None:
    """Make the ledger's database of its dump."""
    with closing(sqlite3.connect(folder / "simian.db")) as ledger:
        ledger.executescript((dumps / name).read_text(encoding="utf-8"))
    (folder / "simian.db.head").write_text(
        (dumps / name).with_suffix(".head").read_text(encoding="utf-8"), encoding="utf-8"
    )


def put_records(folder: Path) -> None:
    """Write the undertaker's records."""
    records = folder / "simian.records"
    records.mkdir(mode=0o700)
    for name, text in json.loads((SAVED / "records.json").read_text(encoding="utf-8")).items():
        (records / name).write_text(text, encoding="utf-8")


def connect(server: KubeServer, folder: Path) -> None:
    """Write the kubeconfig whose context `here` leads to the server."""
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "here", "cluster": {"server": server.url}}],
        "users": [{"name": "here", "user": {}}],
        "contexts": [{"name": "here", "context": {"cluster": "here", "user": "here"}}],
    }
    (folder / "kubeconfig").write_text(json.dumps(config), encoding="utf-8")


def objects(server: KubeServer) -> list[Json]:
    """Return every object."""
    return [one for kind in server.cluster.kinds.all() for one in server.objects(kind.kind)]


def last_deadline(server: KubeServer) -> datetime:
    """Return when the last of the faults was to end, by their marks."""
    texts = [one["metadata"].get("annotations", {}).get(marks.ANNOTATION, "") for one in objects(server)]
    return max(mark.deadline for text in texts if (mark := marks.from_text(text)))


def changeable(server: KubeServer) -> dict[str, Json]:
    """Map each object to what faults change of it: everything but metadata and status, and the marks it bears.

    What controllers make anew, under other names, is left out.
    """
    found = {}
    for one in objects(server):
        metadata = one["metadata"]
        owners = {owner["kind"] for owner in metadata.get("ownerReferences", ())}
        if one["kind"] in MADE_ANEW or owners & {"Job", "ReplicaSet"}:
            continue
        content = {key: value for key, value in one.items() if key not in ("apiVersion", "kind", "metadata", "status")}
        marks = {*metadata.get("labels", ()), *metadata.get("annotations", ())} & {
            "simian-army/held",
            "simian-army/fault",
        }
        found[f"{one['kind']} {metadata.get('namespace', '')}/{metadata['name']}"] = {**content, "marks": sorted(marks)}
    return found
