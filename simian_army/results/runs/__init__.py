"""Derive the stage and result of a run or a game day, and which of its failures are still open."""
