"""The protocols that plug-ins implement, the platforms' ports that they use, and their discovery."""
