"""The ``zone-shift`` fault, which moves traffic away from one Availability Zone.

``members.py`` counts the healthy instances, nodes or load balancer targets per zone, and ``zones.py`` chooses the zone.
"""
