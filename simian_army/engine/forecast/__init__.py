"""Forecast runs by taking them through the engine's steps up to the injection, without changing anything."""
