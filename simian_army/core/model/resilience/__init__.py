"""The data of resilience tests that the ledger stores, and that other packages read."""
