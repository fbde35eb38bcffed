#!/usr/bin/env bash
# `npm run test:extended`: the runs that take too long for CI. Stops at the first failure.
set -euxo pipefail

npm run test:servers
TEST_POSTGRES_VERSION=14 npm run test:integration -- --full
HOLDFAST_KILLS=50 npm run test:integration -- --full test/chaos/kill.test.ts test/chaos/kill-pglite.test.ts
for scenario in events backlog snapshot kills; do npm run stress -- "$scenario"; done
TEST_LEVEL=full SHARD_SIM_SCALE=20 npm run test:files -- test/dev/sim/shards.test.ts test/features/event-sourcing/projections/sharded-simulation.test.ts
npm run mutants
