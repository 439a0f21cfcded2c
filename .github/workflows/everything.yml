# Runs every test in full, once a week. This workflow has been checked with actionlint, but has not run yet.
name: Everything

on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  everything:
    runs-on: ubuntu-latest
    # .ci/run installs Debian's packages. Network namespaces, strace and the exFAT image need the privileges.
    container:
      image: node:20-bookworm
      options: --privileged --init
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/checkout@v5
        with:
          repository: etcd-io/raft
          ref: cdfbeed3149e6dd1c7881853d8ed5993ffcd6be2
          path: build/etcd-raft
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - name: Prepare the container
        run: |
          chown -R root: .
          apt-get update
          apt-get install -y --no-install-recommends iproute2
      - run: .ci/run --all
        env:
          COTERIE_ETCD_RAFT: build/etcd-raft
