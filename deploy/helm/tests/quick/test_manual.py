"""The values in the manual, each together with the first of its page."""

import re

import pytest
from chart import DISTRIBUTED, ROOT, render

PAGES = [re.findall(r"```yaml\n(# mine\.yaml\n.*?)```", page.read_text(), re.DOTALL) for page in sorted(ROOT.glob("docs/**/*.md"))]
VALUES = [[blocks[0], block] for blocks in PAGES for block in blocks]


@pytest.mark.parametrize("layout", [{"mode": "scalable-single-binary"}, DISTRIBUTED])
def test_the_values_of_the_manual_work(layout: object) -> None:
    assert len(VALUES) >= 3
    for values in VALUES:
        render(layout, *values).verify()
