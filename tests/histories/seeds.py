"""How many histories the tests generate, and from which seed. `make soak` sets both."""

import os
import random

HISTORIES = int(os.environ.get("SIMIAN_HISTORIES", "200"))
FIRST_SEED = random.Random(seed).randrange(10**9) if (seed := os.environ.get("SIMIAN_SEED")) else 0
