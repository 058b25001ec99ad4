"""Combine many runs: each workload's state, the coverage, the fleet's summary, and what blocks a release."""
