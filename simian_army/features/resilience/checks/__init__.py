"""The checks: one file per weakness, each with a ``CHECK``. ``features/resilience/registry.py`` finds them."""
