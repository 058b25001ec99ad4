"""Treat manifest files as if they were a cluster."""
