/**
 * One instance of `media` in real time, for tests of the server's own timeouts and of real processes.
 */
import type { Job, Workflow } from 'holdfast'
import { service } from 'holdfast/services'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { startHost } from '../../conformance/work-queue/rig.ts'
import { postgres } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
import { ManualNetwork } from '../../support/manual-world.ts'
import { database, media } from './rig.ts'

const LEASE_MS = 300_000

/** Starts the instance on a new database. It finds new work at its next poll. */
export async function startRealTimeWorker(work: {
  readonly jobs?: readonly Job[]
  readonly workflows?: readonly Workflow[]
}) {
  const pool = await postgres.fresh('workflows')
  const world = nodeWorld(new ManualNetwork())
  const db = openDatabase(pool, world)
  const telemetry: TelemetryEvent[] = []
  const host = await startHost(
    service(media, database, { ...work, handlers: {} }),
    { world, connections: { ...pool, close: async () => {} } },
    telemetry,
    { worker: { name: 'test', leaseMs: LEASE_MS } },
  )
  const { jobs, workflows } = holdfast.in(db)
  return {
    url: pool.url ?? '',
    db,
    jobs,
    workflows,
    telemetry,
    stop: () => host.drain(),
    [Symbol.asyncDispose]: () => host.drain().then(() => pool.close()),
  }
}
