"""The site and the date for comparisons of host states."""

from datetime import date

TODAY = date(2026, 1, 1)
SITE = "site: home\ndomain: home.arpa\nnodes: {box: {address: 192.0.2.10, role: host}}\n"
