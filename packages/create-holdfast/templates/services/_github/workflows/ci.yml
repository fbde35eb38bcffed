name: CI
on: [push, pull_request]
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - run: npm run ci
      # The simulator starts its own temporary server from these programs. It finds races that PGlite cannot.
      - run: sudo apt-get update && sudo apt-get install --yes postgresql
      - run: npm run sim -- --seeds 20 --database postgres
