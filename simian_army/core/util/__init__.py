"""General helpers that know nothing of faults: values, text, errors, time, threads, files, logs and HTTP."""
