name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part: [checks, bench, short, long, extended, package, containers, kind]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Install the key of Debian's etcd package
        run: sudo apt-get update -qq && sudo apt-get install -y -qq debian-archive-keyring
      - name: Select a compiler that knows C23
        run: sudo ln -s /usr/bin/gcc-14 /usr/local/bin/cc
      - name: Run the part as root
        run: sudo env "PATH=$PATH" bash .ci/run "$PART"
        env:
          PART: ${{ matrix.part }}

  platform:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Select a compiler that knows C23
        if: runner.os == 'Linux'
        run: sudo ln -s /usr/bin/gcc-14 /usr/local/bin/cc
      # As on a newcomer's machine, a test whose tool is missing is skipped.
      - run: env -u CI npm test
