"""An ``accept:`` entry still covers a finding whose stored target has lost a secret."""

from datetime import date

from blackstart.model.results.finding import valid_acceptances
from blackstart.model.site.inventory import Acceptance
from blackstart.runtime.redaction import mask

URL = "http://nas/status?token=tulips-4711"


def test_entry_matches_its_masked_target_and_no_other():
    entry = Acceptance(check="answers", target=URL, reason="known", until=date.max)
    assert mask(URL) != URL
    for target, expected in ((mask(URL), {None: entry}), (mask(URL.replace("nas", "app")), {})):
        assert valid_acceptances([entry], ("answers", target), date.min) == expected
