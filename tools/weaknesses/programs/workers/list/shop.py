# mypy: ignore-errors
"""A consumer of a Redis list, without acknowledgements. With ADVISED, it finishes its job before it stops."""

import os
import signal
import threading

from redis import Redis, RedisError

redis = Redis.from_url(os.environ["REDIS_URL"], decode_responses=True)
stopping = threading.Event()
if os.environ.get("ADVISED"):
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

while not stopping.is_set():
    try:
        if popped := redis.blpop("simian", timeout=2):
            _, job = popped
            print(f"report {job} started", flush=True)
            threading.Event().wait(float(os.environ["JOB_SECONDS"]))
            print(f"report {job} finished", flush=True)
            redis.rpush(f"done:{job}", 1)
    except RedisError as error:
        print(error, flush=True)
        stopping.wait(1)
