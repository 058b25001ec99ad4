"""Match Services with the pods behind them, and with the names that refer to them."""
