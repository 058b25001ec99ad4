"""Build the application from the configuration. Each module wires up the package or feature it is named after."""
