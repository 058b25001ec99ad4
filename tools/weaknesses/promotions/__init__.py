"""Compare the demotion experiment of ``simian test`` with real promotions of PostgreSQL, MariaDB and Redis."""
