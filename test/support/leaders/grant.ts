/** Grants leases directly, without an election that would renew them. */
import assert from 'node:assert/strict'
import type { LeaderLease } from 'holdfast/leaders'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { leadersExtension } from '../../../src/extensions/leaders/extension.ts'
import { leaderStores } from '../../../src/extensions/leaders/leader-store.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { createLeaseStore } from '../../../src/core/db/leases/lease.ts'
import { write } from './rig.ts'

const TTL_MS = 60_000

/** Acquires the lease `job` for a minute, as a new process would. */
export async function grant(url: string, holder: string): Promise<LeaderLease> {
  const world = nodeWorld(httpNetwork())
  const database = openDatabase(connectPostgres({ url }), world)
  try {
    await migrate(database, [], { features: [{ ...leadersExtension, isUsed: true }] })
    const options = {
      world,
      database,
      ttlMs: TTL_MS,
      externalLeases: undefined,
      scope: [],
      onRestore() {},
    }
    const [lease] = await leaderStores(options)(holder).acquire(['leader:job'])
    assert.ok(lease, `${holder} acquires the lease`)
    return { name: 'job', token: lease.token, holder, ttlMs: TTL_MS }
  } finally {
    await database.close()
  }
}

/** Acquires a lease that is no leader's, as a relay does. Only the timeline separates its tokens. */
export async function grantPlain(url: string, holder: string): Promise<bigint> {
  const world = nodeWorld(httpNetwork())
  const database = openDatabase(connectPostgres({ url }), world)
  try {
    const store = createLeaseStore({ database, clock: world.clock, holder, ttlMs: TTL_MS })
    const [lease] = await store.acquire(['plain'])
    assert.ok(lease, `${holder} acquires the lease`)
    return lease.token
  } finally {
    await database.close()
  }
}

/** Expires the lease, as if its holder had been paused for longer than the TTL. */
export async function expire(url: string): Promise<void> {
  await write(url, undefined, `update hf.lease set expires_at = 'epoch'`)
}
