"""Record what real programs count while a Service fails, for ``tests/counters/test_recorded_sources.py``."""
