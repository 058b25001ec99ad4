"""Test how a workload starts, stops and handles failing dependencies, using an extra pod that gets no real traffic.

``fault.py`` is the entry point, and ``session.py`` runs the tests.
"""
