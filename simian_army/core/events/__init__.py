"""The ledger's events and their payloads, and the protocols of the backends that store them."""
