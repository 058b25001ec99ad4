"""The two programs that run alongside toxiproxy in a proxy pod.

The sidecar applies the toxics, measures their effect and removes them when the fault ends. The forwarder relays
toxiproxy's connections to the upstream servers.
"""
