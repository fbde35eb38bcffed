/**
 * Kills and stops real processes whose leases PostgreSQL grants.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LeaderGroup } from './leader-group.ts'

test('with SIGKILL and SIGSTOP, three instances keep a leader and no stale write commits', async () => {
  using group = await LeaderGroup.start()

  await group.killLeader()
  assert.match(await group.pauseLeader('before the fence'), /leader:lines HF_LEASE_LOST/)
  await group.pauseLeader('before the commit')
  await group.killLeader()

  await group.assertConsistent(5)
})
