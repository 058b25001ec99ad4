"""Add up regressions across releases, so that many small regressions fail a comparison just as one large one would."""
