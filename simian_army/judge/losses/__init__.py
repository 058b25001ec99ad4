"""Add up regressions across releases, to catch a gradual decline that no single comparison would detect."""
