"""What it means: the verdicts and advice from which ``checks/`` are built, and the warnings that fail no test."""
