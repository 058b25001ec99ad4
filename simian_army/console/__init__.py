"""The web UI for watching, stopping and starting faults.

``model.py`` defines the types that pages are built from, and ``server.py`` serves the pages.
"""
