name: New seeds

on:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  new-seeds:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        target: [explore, test-seeds]
    container:
      image: node:26-bookworm # as in ci.yml
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.target }}
        env:
          FOR: 1h
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() && matrix.target == 'explore' }}
        with:
          name: failing-plans
          path: bin/explore/
          if-no-files-found: ignore
