"""Format notifications and deliver them without blocking the agent."""
