"""Follow a monkey's run or a game day in the terminal, whether the agent or this process carries it out."""
