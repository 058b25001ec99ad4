"""Operations shared by the CLI and the console, such as halting the fleet or starting a run.

These operations print nothing, and use `app/` to build their dependencies.
"""
