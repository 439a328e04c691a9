name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  short:
    name: make test and make cross, without root
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - run: make test
      - run: make cross
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

  full:
    name: .ci/run
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: node:26-bookworm # Debian, whose packages the script installs, with a current npm
      options: --privileged --init # the tests create namespaces and load eBPF programs
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build the last release
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
