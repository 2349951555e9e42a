name: New seeds

on:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part: [simulator, cluster-faults, differential, walks]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Install the key of Debian's etcd package
        run: sudo apt-get update -qq && sudo apt-get install -y -qq debian-archive-keyring
      - name: Select a compiler that knows C23
        run: sudo ln -s /usr/bin/gcc-14 /usr/local/bin/cc
      - name: Run the part as root
        run: sudo env "PATH=$PATH" npm run release:check -- "$PART"
        env:
          PART: ${{ matrix.part }}
