"""The canary judge, which detects harm from a fault or release by comparing two groups of replicas.

The affected group receives the fault or runs the new release. The control group, called ``unaffected`` in the code,
does not. Only the ``metrics`` subpackage reads data from servers.
"""
