name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:
    inputs:
      full:
        description: Run everything (.ci/run --full)
        type: boolean
  workflow_call:
    inputs:
      full:
        type: boolean
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  # `npm test`, lint and types need no server and no privileges.
  quick:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: .ci/run quick

  suites:
    runs-on: ubuntu-latest
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        arguments: >-
          ${{ fromJSON((inputs.full || github.event_name == 'schedule')
          && '["--full core", "--full conformance", "--full extensions", "--full failures", "--full chaos",
          "--full simulator", "--full tools", "--full cluster", "--full searches", "--full mutants",
          "--full packages"]'
          || '["slow", "integration", "package"]') }}
    container:
      # The tests install their servers from Debian 12.
      image: node:26-bookworm
      # They also mount file systems and create namespaces. Buildah needs a /tmp that is not an overlay.
      options: --init --privileged --shm-size 2g --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Debian 12 has older versions. The example in Python and Kafka need these.
      - uses: actions/setup-python@v6
        with:
          python-version: '3.15'
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get -qq update
      - run: .ci/run ${{ matrix.arguments }}
