"""The date on which tests compare snapshots."""

from datetime import date

TODAY = date(2026, 6, 15)
