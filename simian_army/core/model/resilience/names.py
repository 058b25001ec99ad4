"""The names of resilience tests, and of the objects, variables and annotations that they use."""

TEST_POD = "test-pod"
"""The fault kind that runs resilience tests. It harms no existing pod, so it does not count towards fault limits."""

RESILIENCE = "resilience"
"""The name of the monkey that runs resilience tests. Workloads opt in with the label ``simian-army/resilience``."""

TEST_VARIABLE = "SIMIAN_TEST"
"""The environment variable that is 1 in every replica under test, except in a worker."""

TEST_ENV = "simian-army/test-env"
"""The annotation with a JSON object of further variables for a workload's test pods.

It is required, even if empty, because only the owner knows whether a test pod would take real jobs: a queue in Redis,
SQL or SQS looks like any other use of that server.
"""

SECRET_HEADERS = "simian-army/secret-headers"  # noqa: S105 - the name of an annotation
"""The annotation that names headers to read from Secrets, as in ``Authorization=test-login/token``."""

# The names of the three resilience tests.
STARTUP = "startup"
SHUTDOWN = "shutdown"
DEPENDENCY = "dependency"

LAST_TEST = "last-test"
"""The key in ``Target.facts`` for the time of a workload's last resilience test and the revision that was tested.

The engine sets it to a ``(Unix timestamp, revision)`` pair, or to None if there was no recent test. The revision is
None if the test is due again because a fault overlapped it.
"""

POD_PREFIX = "simian-test-"
"""How the name of every test pod starts."""

SIDECAR = "simian-test"
"""The name of the test pod's sidecar container."""

STEP = "simian-army/test-step"
"""The annotation on a test pod that controls which step of a resilience test the pod's sidecar runs."""

CLEANUP_GRACE = 10
"""The grace period, in seconds, for deleting a pod after a test. It does not apply to the shutdown test."""

# The namespace of local replicas in reports and exemptions, and the kinds of a process and a Compose service.
SCOPE = "local"
KIND = "Process"
COMPOSE_KIND = "Container"
