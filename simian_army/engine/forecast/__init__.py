"""Forecasts: simulate runs by performing the engine's steps that precede the injection, without changing anything."""
