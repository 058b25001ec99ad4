"""Run probes and send test requests during a fault.

``route_rules.py`` judges each route, and ``results/verdict.py`` combines that with the other evidence.
"""
