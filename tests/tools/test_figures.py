"""A benchmark fails if it exceeds a regression limit, but only reports a missed target."""

from tools.figures import Figure, report_figures


def test_missed_target_is_printed_and_passes(capsys):
    assert report_figures([Figure("time", 0.36, "s", limit=0.5, target=0.25)]) == 0
    assert capsys.readouterr().out.strip() == "time: 0.36 s; limit 0.5: ok; target 0.25: missed"


def test_exceeded_limit_fails_even_if_the_target_is_met(capsys):
    figures = [Figure("memory", 133, "MB", limit=110, target=256), Figure("time", 1, "s", limit=2)]

    assert report_figures(iter(figures)) == 1
    assert capsys.readouterr().out.strip().splitlines() == [
        "memory: 133 MB; limit 110: EXCEEDED; target 256: met",
        "time: 1 s; limit 2: ok",
    ]


def test_zero_is_a_valid_limit_and_target():
    assert str(Figure("aborted", 0, "%", limit=0, target=0)) == "aborted: 0 %; limit 0: ok; target 0: met"
    assert Figure("aborted", 0.1, "%", limit=0).has_regressed
