"""The results of resilience tests: what passed, what was not covered, and which weaknesses are still open."""
