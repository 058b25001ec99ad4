"""Run probes and send test requests during a fault.

``route_rules.py`` judges each route, and ``results/verdict/rules.py`` combines that with the other evidence.
"""
