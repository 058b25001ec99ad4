"""The payload classes for ledger events. Only this package uses the JSON keys under which payloads are stored.

Write an event with ``event_factory.create(Phase.JUDGED, run, target, OutcomeData(outcome=CLEAN))``, and read it with
``OutcomeData.of(event).outcome``. You can rename a field, but never change its key: existing ledgers and plug-ins
depend on it.

Some fields come in pairs. For example, ``detail`` is just the text, and ``coded_detail`` is the same text with its
reason code.
"""
