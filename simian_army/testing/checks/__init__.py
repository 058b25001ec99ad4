"""The conformance checks, listed in conformance.py. Each function ``check_NAME`` implements the check ``NAME``."""
