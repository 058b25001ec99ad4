"""Leader election, so that only one agent injects faults at a time.

The lease is stored as a locked file, a Kubernetes Lease or a PostgreSQL lock.
"""
