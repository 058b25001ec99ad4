"""The terms that messages use for each kind of replica: a test pod, a local process or a Compose container."""

from simian_army.core.util.values import Value


class Nouns(Value):
    """The terms for one kind of replica.

    - ``replica``, ``replicas``: any copy of the service. ``test_replica``: the copy that a test has started.
    - ``place``: completes "the tests ran ...".
    - ``stop``: the event that begins a shutdown; completes "2 s after ...".
    - ``proxy``: the program that sends the requests and proxies the dependencies.
    - ``path_setting``: how a user names a route.
    """

    replica: str
    replicas: str
    test_replica: str
    place: str
    stop: str = "the stop signal"
    proxy: str = "proxy"
    path_setting: str = "--request /PATH"

    def container(self, name: str) -> str:
        """Return how to refer to one of the replica's containers. Only a pod can have several."""
        return f"container {name}" if self == POD else f"the {self.replica}"


POD = Nouns(
    "pod",
    "pods",
    "test pod",
    "on a test pod",
    stop="deletion",
    proxy="sidecar",
    path_setting="--request /PATH or the simian-army/request annotation",
)
PROCESS = Nouns("process", "processes", "process", "on a local process")
CONTAINER = Nouns("container", "containers", "test container", "in a test container")
