/** sessions-are-restored: nothing that the application's SQL leaves on one of Holdfast's connections outlives it. */
import { test } from 'node:test'
import { openDatabase } from '../../packages/holdfast/src/core/db/create-database.ts'
import {
  nodeClock,
  nodeRandom,
  nodeTimers,
} from '../../packages/holdfast/src/core/base/world/node.ts'
import { access, engines } from '../support/databases.ts'
import { assertSessionsAreRestored } from '../support/session-state.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

for (const engine of engines)
  test(`${engine.name}: a transaction leaves nothing in its session`, async () => {
    await using fresh = await engine.fresh()

    await assertSessionsAreRestored(openDatabase(fresh, world), {
      isRestricted: access === 'restricted',
    })
  })
