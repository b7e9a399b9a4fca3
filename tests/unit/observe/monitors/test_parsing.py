"""Expressions in the form that Prometheus returns, and labels with secrets."""

import pytest

from blackstart.observe.monitors import promql
from blackstart.observe.monitors.labels import clean


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ('errors{path="[5m] time() }"} > 0', (0, False)),
        ("rate(io_time_seconds_total[5m]) > 0.8", (300, False)),
        ("max_over_time(rate(x[1m])[1h30m:1m] offset 1m) > 0", (5520, False)),
        ("node_load15 > 4", (900, False)),
        ("(time() - max by (job) (exported_at)) > 60 * 5", (300, True)),
        ("(time() - exported_at) / 3600 > 2 and on (instance) up == 1", (7200, True)),
        ("exported_at < time() - 1m30s", (90, True)),
        ("export_age_seconds > 1e+06", (1e6, True)),
        ("increase(exports_total[2m]) == 0", (120, True)),
        ("node_time_seconds - node_boot_time_seconds < 600", (600, False)),
        ("time() - exported_at > allowed", (None, False)),
        ("idle > 0 and on () hour() > 8", (None, False)),
        ("job:errors > 0", (600, False)),
    ],
)
def test_window_and_threshold_of_a_rule(query, expected):
    assert promql.memory(promql.expand(query, {"job:errors": "rate(errors[10m])"})) == expected


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ('sum by (up) (up{job="a\\"} or up"}) < 2', ['up{job="a\\"} or up"}']),
        ('absent(wiki_info{job="wiki"})', ['wiki_info{job="wiki"}']),
        ("absent(up == 1)", ["up"]),
        ("pg_up == 0 and on (instance) up == 1", []),
    ],
)
def test_selectors_that_notice_an_outage(query, expected):
    assert promql.outage_selectors(query) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("https://me:hid?d@en@app/a?b=hidden#c", "https://app/a"),
        ('Get "http://app/a?to=me@hidden": EOF', 'Get "http://app/a": EOF'),
        ("http://app?to=me@hidden", "http://app"),
        ("me:hidden@tcp(app:3306)/", "tcp(app:3306)/"),
        ("getty@tty1.service", "getty@tty1.service"),
        ("a\nb\x1b", "a b\\x1b"),
    ],
)
def test_logins_queries_and_control_characters_are_removed(text, expected):
    assert clean(text) == expected
