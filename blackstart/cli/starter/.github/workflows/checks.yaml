# Runs blackstart's checks and your own (in checks/) every night.
# The runner must be able to reach the site, and must have its secrets. Keep the repository private.
name: checks
on:
  schedule: [{cron: "30 3 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
env:
  # Where the runner installs blackstart from, for example:
  #   blackstart[report] @ git+https://git.example.org/ops/blackstart@COMMIT
  # or a wheel in this repository: ./wheels/blackstart-0.1.0-py3-none-any.whl[report]
  # Do not use the bare name: on a package registry it may belong to someone else's code.
  BLACKSTART: ""
jobs:
  verify:
    runs-on: self-hosted
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      # Keep the record outside the checkout, where the drills' workflow reads its findings.
      - run: |
          install -d -m 700 ~/blackstart-record/reports
          ln -sT ~/blackstart-record/reports reports
      - run: |
          : "${BLACKSTART:?set BLACKSTART in .github/workflows/checks.yaml to a URL or a wheel}"
          python3 -m venv .venv && .venv/bin/pip install --quiet "$BLACKSTART"
      - run: .venv/bin/blackstart verify --inventory inventory/site.yaml
