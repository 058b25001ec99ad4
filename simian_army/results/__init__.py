"""Decide each fault's verdict and cause from its evidence, and derive a run's result and coverage from the ledger."""
