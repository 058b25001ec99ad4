"""Render results, coverage and findings as reports, in formats such as HTML, Markdown and JUnit."""
