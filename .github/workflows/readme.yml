# Runs the README's two commands, `npm run check`, the exhaustive tests and those of released builds in a fresh clone.
# This workflow has been checked with actionlint, but has not run yet.
name: README commands and checks

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  readme:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
        node: [20, 22, 24, 26]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          # The runner's cached release may be months old.
          check-latest: true
      # There is no install step: each command installs and builds what it needs.
      - run: npm run demo
      - run: npm test
        if: ${{ !cancelled() }}

  check:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: npm run check
      - uses: actions/checkout@v5
        with:
          repository: etcd-io/raft
          ref: cdfbeed3149e6dd1c7881853d8ed5993ffcd6be2
          path: build/etcd-raft
          persist-credentials: false
      - run: npm run oracle -- --quiet build/etcd-raft/quorum/testdata
      - run: npm run oracle -- --quiet build/etcd-raft/confchange/testdata
      - run: npm run oracle -- --quiet build/etcd-raft/testdata

  slow-tests:
    strategy:
      fail-fast: false
      matrix:
        project: [exhaustive, apply, released]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: npm run build
      - run: npx vitest run --project=${{ matrix.project }}
