name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: debian:12
      options: --privileged --init # the tests make namespaces, and mount disks
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build the last release
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: git config --global --add safe.directory '*'
      - run: .ci/run
