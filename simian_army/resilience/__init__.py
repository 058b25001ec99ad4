"""Resilience tests: how a service starts, stops and handles failing dependencies, on a replica that gets no traffic.

A *scenario* (``scenarios/``) does something to a *replica* (``replica.py``) and returns typed observations
(``observations.py``). A *check* (``checks/``) turns them into a weakness, a pass or "not tested". ``runner.py`` decides
the order, and tries fixes. ``kubernetes/`` implements the replica as a test pod, in which ``harness/`` runs, and
``local/`` implements it as a local process.
"""
