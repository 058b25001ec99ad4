"""The console's game day page.

``shown_day.py`` reads the data, ``view.py`` builds the page, and ``buttons.py`` handles button presses.
"""
