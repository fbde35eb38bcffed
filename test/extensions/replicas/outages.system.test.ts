/** Tests replica routing while servers hang or fail over, and behind a pooler. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { startPgBouncer } from '../../support/pgbouncer.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { startAddress } from '../../support/replicas/address.ts'
import {
  catchUp,
  configure,
  disconnect,
  startReplicatedCluster,
} from '../../support/replicas/cluster.ts'
import { type Session, startRegisters } from '../../support/replicas/running.ts'

const TRUST = 'auth_type = trust'

const cluster = await startReplicatedCluster()
const { primary, replicas } = cluster
after(async () => cluster[Symbol.asyncDispose]())

test('behind PgBouncer in transaction mode, concurrent callers read their writes', async () => {
  await using writes = await startPgBouncer([primary.url], 'transaction', [
    TRUST,
    'default_pool_size = 3',
  ])
  await using reads = await startPgBouncer([replicas[0].url], 'transaction', [
    TRUST,
    'default_pool_size = 2',
  ])
  await using registers = await startRegisters({ url: writes.through(primary.url) }, [
    { url: reads.through(replicas[0].url) },
  ])
  await registers.untilReplicaServes({ token: 'store=latest' }, 'store/own')

  const callers = ['a', 'b', 'c', 'd'].map(async (key) => {
    const session: Session = {}
    for (let version = 1; version <= 15; version += 1) {
      assert.equal((await registers.call(session, 'store/write', key, version)).code, undefined)
      assert.deepEqual(await registers.call(session, 'store/own', key), {
        version,
        code: undefined,
      })
    }
  })
  await Promise.all(callers)
})

test('the queries that are sent to a replica that hangs are repeated on the primary', async () => {
  using address = await startAddress(replicas[0])
  await using registers = await startRegisters(primary, [address])
  await registers.untilReplicaServes({}, 'store/eventual')

  address.hang()
  const responses = await Promise.all(
    ['eventual', 'own', 'bounded'].map((query) => registers.call({}, `store/${query}`, 'none')),
  )

  for (const response of responses) assert.deepEqual(response, { version: 0, code: undefined })
  await eventually(
    async () => (await registers.inspect())[0]?.replicas?.[0]?.state === 'unreachable',
    'it is reported',
  )
})

// This test is the last, because it stops the primary.
test('a running service reports a write that a failover lost, and uses replicas again', async () => {
  const [promoted, follower] = replicas
  using address = await startAddress(primary)
  await using registers = await startRegisters(address, replicas)
  await registers.untilReplicaServes({}, 'store/own')
  const [lucky, unlucky]: [Session, Session] = [{}, {}]
  await disconnect(follower)
  await registers.call(lucky, 'store/write', 'kept', 1)
  await queryOnce(primary.url, 'create table flushed ()')
  await catchUp(promoted, primary)
  await disconnect(promoted)
  await registers.call(unlucky, 'store/write', 'lost', 1)

  await primary.crash()
  await promoted.promote()
  await queryOnce(promoted.url, 'create table filler as select generate_series(1, 10000)')
  address.moveTo(promoted)
  await configure(follower, 'primary_conninfo', promoted.conninfo)
  await eventually(
    async () => (await registers.call({}, 'store/write', 'other', 1)).code === undefined,
    'commands succeed',
  )

  assert.equal((await registers.call(lucky, 'store/own', 'kept')).version, 1)
  assert.equal((await registers.call(unlucky, 'store/prepared', 'lost')).code, 'HF_POSITION_LOST')
  assert.equal((await registers.call(unlucky, 'store/own', 'lost')).version, 0)
  await registers.untilReplicaServes(lucky, 'store/own')
})
