name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
    inputs:
      full:
        description: Run everything (.ci/run --full)
        type: boolean
permissions:
  contents: read
concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.full && 300 || 90 }}
    container:
      # The tests install their servers from Debian 12.
      image: node:24-bookworm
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
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get -qq update
      - run: .ci/run ${{ inputs.full && '--full' || '' }}
