# mypy: disable-error-code="import-not-found, untyped-decorator"
"""The FastAPI shop with a route that stores an order in a transaction."""

from uuid import UUID

from fastapi_shop import app, engine
from sqlalchemy import text


@app.post("/orders", status_code=201)
def add_order(order: dict[str, UUID]) -> None:
    """Store an order, whose ID must be new."""
    with engine.begin() as connection:
        connection.execute(text("INSERT INTO orders VALUES (:id)"), order)
