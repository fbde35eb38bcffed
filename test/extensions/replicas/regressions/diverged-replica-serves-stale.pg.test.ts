/**
 * A primary is restored from a snapshot, and its standby is not. The standby has the same timeline,
 * higher LSNs and later heartbeats, all from a history that was discarded.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../../../support/eventually.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { createServers } from '../../../support/postgres-servers.ts'
import { startAddress } from '../../../support/replicas/address.ts'
import { type Session, startRegisters } from '../../../support/replicas/running.ts'

test('a standby that is ahead of a restored primary serves no query', async () => {
  await using servers = await createServers()
  await servers.initialize('primary', 'trust')
  using address = await startAddress({ url: await servers.start('primary') })
  await servers.shell(`pg_basebackup -d ${address.url} -D standby -R -c fast -N`)
  await servers.configure('standby', 'wal_retrieve_retry_interval = 100')
  const standby = { url: await servers.start('standby', { isStandby: true }) }
  await using running = await startRegisters(address, [standby])
  await servers.stop('primary')
  await servers.shell('cp -Rp primary snapshot')
  address.moveTo({ url: await servers.start('primary') })

  // After a normal restart, the standby serves again.
  await eventually(
    async () => !(await running.call({}, 'store/write', 'k', 1)).code,
    'a write succeeds',
  )
  await queryOnce(address.url, 'create table filler as select generate_series(1, 50000)')
  const before: Session = {}
  await running.call(before, 'store/write', 'k', 2)
  await running.untilReplicaServes(before, 'store/own')
  await using idle = await startRegisters(address, [standby])
  await eventually(async () => {
    return (await idle.inspect())[0]?.replicas?.[0]?.state === 'ready'
  }, 'the idle instance trusts the standby')

  await servers.stop('primary')
  address.moveTo({ url: await servers.start('snapshot') })
  await using restarted = await startRegisters(address, [standby])
  const session: Session = {}
  await restarted.call(session, 'store/write', 'k', 3)

  // The idle instance has not seen the restored primary, and learns of it from the token.
  for (const each of [idle, running, restarted])
    assert.equal((await each.call({ ...session }, 'store/own', 'k')).version, 3)
  for (const path of ['store/bounded', 'store/eventual'])
    assert.equal((await restarted.call({}, path, 'k')).version, 3)
  assert.equal((await restarted.inspect())[0]?.replicas?.[0]?.state, 'behind')
})
