name: Release check

on: workflow_dispatch

permissions:
  contents: read

jobs:
  release-check:
    # The availability targets need a quiet machine. CONTRIBUTING.md lists what it must have.
    runs-on: [self-hosted, linux]
    timeout-minutes: 480
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - run: make -k release-check
