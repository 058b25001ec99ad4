"""The environment variables that ``simian`` sets for its own libraries, and hides from users' programs."""

import os

# The Kubernetes client uses pydantic, which would search every installed package for its plug-ins.
_SETTINGS = {"PYDANTIC_DISABLE_PLUGINS": "__all__"}
_OURS = {name: value for name, value in _SETTINGS.items() if name not in os.environ}


def configure_libraries() -> None:
    """Set the variables that the user has not set."""
    os.environ.update(_OURS)


def users_environment() -> dict[str, str]:
    """Return the environment for a user's program."""
    return {name: value for name, value in os.environ.items() if name not in _OURS}
