"""The commands that start the programs of ``proxy_pod/``.

The agent and the image of its proxy pods may be different versions, so these module names must not change.
"""
