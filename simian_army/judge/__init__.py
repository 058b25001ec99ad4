"""The canary judge, which detects harm from a fault or release by comparing affected and unaffected replicas.

These are the affected group and the control (``unaffected``) group. Only the ``metrics`` subpackage reads data from
servers.
"""
