"""The canary judge: compares the pods or instances that a fault or release affects with unaffected ones.

The code calls these two groups the affected and the unaffected members. Only the ``metrics`` subpackage reads data from
servers.
"""
