"""Resilience tests: how a service starts, stops and handles failing dependencies, on a replica that gets no traffic.

A test consists of *experiments*: a start, a stop, or one of the ``failures/`` of a dependency. ``scenarios/`` carries
them out on a *replica* (``replica.py``), which records one ``timeline.py``. A *check* (``checks/``) turns the
observations into a weakness, a pass or "not tested". ``runner.py`` decides the order. ``kubernetes/`` implements the
replica as a test pod, in which ``harness/`` runs as a sidecar. ``local/`` implements it as a local process, and
``compose/`` as a container.
"""
