# mypy: disable-error-code="import-not-found, import-untyped"
"""aiohttp with asyncpg's default pool, and with redis-py if REDIS_URL is set. ADVISED adds asyncpg's timeouts."""

import os

import asyncpg
from aiohttp import web
from redis.asyncio import Redis

ADVISED = bool(os.environ.get("ADVISED"))
REDIS_URL = os.environ.get("REDIS_URL")


async def create_app() -> web.Application:
    """Open the pool, and return the application."""
    timeouts = {"timeout": 2, "command_timeout": 2} if ADVISED else {}
    pool = await asyncpg.create_pool(os.environ["DATABASE_URL"], **timeouts)
    redis = Redis.from_url(REDIS_URL) if REDIS_URL else None

    async def health(_: web.Request) -> web.Response:
        return web.Response(text="ok")

    async def products(_: web.Request) -> web.Response:
        if redis:
            await redis.incr("views")
        # This timeout also limits the release, which waits for the server to cancel a query that has timed out.
        async with pool.acquire(timeout=2 if ADVISED else None) as connection:
            rows = await connection.fetch("SELECT name FROM products")
        return web.json_response([row["name"] for row in rows])

    app = web.Application()
    app.add_routes([web.get("/healthz", health), web.get("/products", products)])
    return app


web.run_app(create_app())
