"""Revert the faults that a crash left behind.

Recovery uses the ledger, the watchdog's records and the fault records (marks) stored on the targets.
"""
