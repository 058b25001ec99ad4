"""Read the present state of a fleet and its workloads, for commands, reports and the console."""
