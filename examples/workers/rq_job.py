"""Submit one RQ job and wait for it. Start the worker with `rq worker simian`."""

import os
import sys

from redis import Redis
from rq import Queue

redis = Redis.from_url(os.environ["RQ_REDIS_URL"], socket_timeout=None)
job = Queue("simian", connection=redis).enqueue("shop.build_report")
job.latest_result(timeout=3600)
sys.exit(0 if job.is_finished else f"job {job.id} did not succeed")
