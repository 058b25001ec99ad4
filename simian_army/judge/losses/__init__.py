"""Add up regressions across releases, so that many small ones cause a comparison to fail, as one large one would."""
