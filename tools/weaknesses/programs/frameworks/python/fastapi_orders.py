# mypy: disable-error-code="import-not-found, untyped-decorator"
"""The FastAPI shop with a route that stores an order in a transaction. ADVISED leaves a demoted primary."""

from typing import Any
from uuid import UUID

from fastapi_shop import ADVISED, app, engine
from sqlalchemy import event, text

READ_ONLY_TRANSACTION = "25006"

if ADVISED:

    @event.listens_for(engine, "handle_error")
    def disconnect_if_read_only(context: Any) -> None:
        """Discard the pool's connections once the server has rejected a write as read-only."""
        if getattr(context.original_exception, "sqlstate", "") == READ_ONLY_TRANSACTION:
            context.is_disconnect = True


@app.post("/orders", status_code=201)
def add_order(order: dict[str, UUID]) -> None:
    """Store an order, whose ID must be new."""
    with engine.begin() as connection:
        connection.execute(text("INSERT INTO orders VALUES (:id)"), order)
