"""The public API for plug-in authors: data types, protocols, errors and helpers.

If your fault annotates a Deployment, Kubernetes copies the annotations to its ReplicaSets. Use the ``copies`` helper to
remove the copied annotations.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from simian_army.public import *  # noqa: F403
else:  # otherwise a type checker would accept any name from this module

    def __getattr__(name: str) -> Any:
        """Import the public names on first use.

        This speeds up `simian --help` by a third, since that command needs none of these names.
        """
        import simian_army.public as public_names

        return getattr(public_names, name)
