"""The ``kubectl simian`` plug-in, which runs commands in the pod of the chart's agent.

``main.py`` has the flow. ``server.py`` runs in the agent's pod, and everything else on the user's machine.
"""
