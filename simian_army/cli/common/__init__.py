"""Code shared by several CLI commands: options, terminal output, and running faults with or without an agent."""
