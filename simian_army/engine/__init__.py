"""The lifecycle of a fault: select a target, check the guards, inject the fault, wait, and revert it."""
