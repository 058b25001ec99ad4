"""Recognise the workloads that keep data in their pods: StatefulSets and well-known data stores without a claim."""

import re

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.containers import default_container
from simian_army.core.model.kubernetes.fields import at, items_at

ERASED_VOLUMES = "erasedVolumes"
"""The key in ``Target.facts`` for the emptyDir volumes of a workload or pod that ``has_unclaimed_data``.

Targets have it if they come from ``Platform.read`` or from a node's blast radius, but not from a metadata listing.
"""

DATA_STORE = "dataStore"
"""The key in ``Target.facts`` for the name of the well-known data store that a workload or pod runs, if any."""

_STORES = (
    # The name, the words by which its images are known, and its usual port. Many other servers use 9000 or 9092.
    ("Valkey", {"valkey"}, None),
    ("Redis", {"redis", "keydb", "dragonfly"}, 6379),
    ("Memcached", {"memcached"}, 11211),
    ("PostgreSQL", {"postgres", "postgresql", "postgis", "pgvector", "timescaledb"}, 5432),
    ("MariaDB", {"mariadb"}, None),
    ("MySQL", {"mysql"}, 3306),
    ("SQL Server", {"mssql"}, 1433),
    ("MongoDB", {"mongo", "mongodb"}, 27017),
    ("Cassandra", {"cassandra", "scylla"}, 9042),
    ("CouchDB", {"couchdb"}, 5984),
    ("ClickHouse", {"clickhouse"}, None),
    ("InfluxDB", {"influxdb"}, None),
    ("Elasticsearch", {"elasticsearch"}, None),
    ("OpenSearch", {"opensearch"}, None),
    ("RabbitMQ", {"rabbitmq"}, 5672),
    ("Kafka", {"kafka"}, None),
    ("ZooKeeper", {"zookeeper"}, 2181),
    ("etcd", {"etcd"}, 2379),
    ("MinIO", {"minio"}, None),
)

_STATELESS = re.compile(
    r"exporter|operator|proxy|bouncer|pool|pgcat|odyssey|router|mongos\b|maxscale|envoy|gateway|backup|admin"
    r"|commander|insight|express|dashboard|connect|consumer|producer|worker|client|\b(ui|cli|api|app)\b"
)
"""The words in the names of images that work with a data store, or share its port, but keep none of its data."""


def would_erase_data(target: Target) -> bool:
    """Return True if removing this pod, or a pod of this workload, would erase the data in its emptyDir volumes."""
    return bool(target.facts.get(ERASED_VOLUMES))


def data_store_of(pod: Json) -> str:
    """Return the name of the well-known data store that a pod or pod template runs; empty if it runs none.

    Only the main container counts, because a sidecar's cache is not the workload's data.
    """
    name = default_container(pod)
    container = next((each for each in items_at(pod, "spec.containers") if each.get("name") == name), {})
    repository = str(container.get("image") or "").partition("@")[0].rpartition("/")[2].partition(":")[0]
    if _STATELESS.search(repository):
        return ""
    words = set(re.split(r"[-_.]", repository))
    ports = [port.get("containerPort") for port in items_at(container, "ports")]
    by_image = [store for store, images, _ in _STORES if images & words]
    by_port = [store for store, _, port in _STORES if port and port in ports]
    return next(iter(by_image or by_port), "")


def has_unclaimed_data(kind: str, obj: Json) -> bool:
    """Return True for a StatefulSet or a well-known data store without a volume claim, and for their pods.

    ``kind`` is the kind of ``obj``, in lower case.
    """
    pod = obj if kind == "pod" else at(obj, "spec.template") or {}
    owners = items_at(obj, "metadata.ownerReferences") if kind == "pod" else ()
    kinds = {kind, *(str(owner.get("kind")).lower() for owner in owners)}
    is_replicated = not kinds.isdisjoint({"deployment", "rollout", "replicaset"})
    if not ("statefulset" in kinds or (is_replicated and data_store_of(pod))):
        return False
    has_claim = any("persistentVolumeClaim" in volume for volume in items_at(pod, "spec.volumes"))
    return not (has_claim or at(obj, "spec.volumeClaimTemplates"))
