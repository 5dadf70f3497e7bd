"""What a check raises.

test/operator/violation.py
"""


class Violation(Exception):
    """is_timed: a starved server could cause it."""

    def __init__(self, kind: str, text: str, is_timed: bool = False) -> None:
        super().__init__(kind, text, is_timed)
        self.kind, self.text, self.is_timed = kind, text, is_timed
