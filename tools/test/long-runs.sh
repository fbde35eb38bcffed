#!/usr/bin/env bash
# Crash and stress runs that take too long even for `.ci/run --full`. Stops at the first failure.
set -euxo pipefail

TEST_KILLS=50 npm test -- --full test/chaos/kill.system.test.ts test/chaos/kill-pglite.system.test.ts
for scenario in events backlog snapshot kills; do npm run test:extended -- stress "$scenario"; done
SHARD_SIM_SCALE=20 npm test -- --full test/dev/sim/shards.slow.test.ts test/extensions/event-sourcing/projections/sharded-simulation.slow.test.ts
