/** Tests replica routing and the position token on real servers. Each test has its own database. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { checkReplicas } from '../../../src/extensions/replicas/commands/doctor.ts'
import { nodeClock } from '../../../src/core/base/world/node.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce, startCluster } from '../../support/postgres-cluster.ts'
import { createServers } from '../../support/postgres-servers.ts'
import { startAddress } from '../../support/replicas/address.ts'
import {
  catchUp,
  configure,
  pause,
  startReplicatedCluster,
} from '../../support/replicas/cluster.ts'
import { type Session, startRegisters } from '../../support/replicas/running.ts'
import { setStandbyNames, untilReplicating } from '../../support/replication.ts'

const cluster = await startReplicatedCluster()
const {
  primary,
  replicas: [replica, spare],
} = cluster
await queryOnce(primary.url, 'create role app login')
after(async () => cluster[Symbol.asyncDispose]())

let databases = 0

/** Creates a database, and returns a function that gives its URL on any server. */
async function createDatabase(
  user = 'postgres',
): Promise<(server: { url: string }) => { url: string }> {
  // An earlier test may have paused the replica.
  await queryOnce(replica.url, 'select pg_wal_replay_resume()')
  databases += 1
  const name = `db${databases}`
  await queryOnce(primary.url, `create database ${name} owner ${user}`)
  await catchUp(replica, primary)
  return ({ url }) => ({ url: url.replace(/postgres@(.*)\/postgres$/, `${user}@$1/${name}`) })
}

for (const [user, isolation] of [
  ['postgres', 'serializable'],
  ['app', 'read committed'],
] as const) {
  test(`a replica serves a writer only once it has the write (${user}, ${isolation})`, async () => {
    const on = await createDatabase(user)
    await using registers = await startRegisters(on(primary), [on(replica)], { isolation })
    const session: Session = {}
    await registers.call(session, 'store/write', 'name', 1)
    await registers.untilReplicaServes(session, 'store/own')
    await registers.untilReplicaServes(session, 'store/bounded')
    await pause(replica)
    await registers.call(session, 'store/write', 'name', 2)

    assert.equal((await registers.call(session, 'store/own', 'name')).version, 2)
    assert.equal(registers.routes.at(-1)?.reason, 'behind')
    await eventually(
      async () => ((await registers.inspect())[0]?.replicas?.[0]?.lagMs ?? 0) > 1_000,
      'the lag is reported',
    )
    assert.equal((await registers.call({}, 'store/bounded', 'name')).version, 2)
  })
}

test('the token passes an intermediate service, its cache and an event', async () => {
  const [on, front] = [await createDatabase(), await createDatabase()]
  const seen: number[][] = []
  const onEvent = (...versions: number[]): void => void seen.push(versions)
  await using registers = await startRegisters(on(primary), [on(replica)], {
    frontUrl: front(primary).url,
    onEvent,
  })
  await registers.untilReplicaServes({}, 'store/own')
  await pause(replica)
  const [writer, reader]: [Session, Session] = [{}, {}]
  assert.equal((await registers.call(reader, 'front/own', 'name')).version, 0)

  await registers.call(writer, 'front/write', 'name', 1)
  assert.equal((await registers.call({}, 'front/own', 'name')).version, 0)
  assert.equal((await registers.call({ isPlain: true }, 'front/own', 'name')).version, 1)
  assert.equal((await registers.call(writer, 'front/own', 'name')).version, 1)
  const reads = registers.routes.length
  assert.equal((await registers.call(reader, 'front/own', 'name')).version, 1)
  assert.equal(registers.routes.length, reads, 'the cache served it')
  assert.equal(
    (await registers.call(reader, 'store/own', 'name')).version,
    1,
    'reads are monotonic',
  )

  const forged = writer.token?.replace(/\w+$/, 'ffffffffff')
  const [forger, other] = await Promise.all([
    registers.call({ token: forged }, 'front/own', 'new'),
    registers.call({}, 'front/own', 'new'),
  ])
  assert.deepEqual([forger.code, other.code], ['HF_POSITION_INVALID', undefined])

  await registers.call({ token: forged }, 'store/announce', 'name', 2)
  await eventually(() => seen.length > 0, 'the event is handled')
  assert.deepEqual(seen[0], [2, 2])

  await registers.call(writer, 'front/write', 'name', 3)
  await queryOnce(on(primary).url, 'drop table register')
  assert.equal(
    (await registers.call(writer, 'front/own', 'name')).version,
    undefined,
    'no stale fallback',
  )
})

for (const query of ['own', 'primary']) {
  test(`a cached response does not hide a write that committed while it was read (${query})`, async () => {
    const [on, front] = [await createDatabase(), await createDatabase()]
    const writer: Session = {}
    let write: (() => Promise<unknown>) | undefined
    const afterRead = async (): Promise<void> => {
      await write?.()
      write = undefined
      await catchUp(replica, primary)
    }
    await using registers = await startRegisters(on(primary), [on(replica)], {
      frontUrl: front(primary).url,
      afterRead,
    })
    await registers.untilReplicaServes({}, 'store/own')
    write = async () => registers.call(writer, 'store/write', 'name', 1)

    assert.equal((await registers.call({}, `front/${query}`, 'name')).version, 0)

    assert.equal((await registers.call(writer, `front/${query}`, 'name')).version, 1)
  })
}

test('a forged token does not make a cache hide the writes of others', async () => {
  const [on, front] = [await createDatabase(), await createDatabase()]
  const frontUrl = front(primary).url
  await using registers = await startRegisters(on(primary), [on(replica)], { frontUrl })
  const writer: Session = {}

  await registers.call({ token: 'store=1.1.1' }, 'front/primary', 'name')
  await registers.call(writer, 'store/write', 'name', 1)

  assert.equal((await registers.call(writer, 'front/primary', 'name')).version, 1)
})

test('the writes of others do not make a reader miss the cache of a primary query', async () => {
  const [on, front] = [await createDatabase(), await createDatabase()]
  const frontUrl = front(primary).url
  await using registers = await startRegisters(on(primary), [on(replica)], { frontUrl })
  const reader: Session = {}

  for (const [version, key] of ['a', 'b', 'a', 'b', 'a'].entries()) {
    await registers.call({}, 'store/write', 'other', version)
    await registers.call(reader, 'front/primary', key)
  }

  assert.equal(registers.routes.filter(({ operation }) => operation === 'store.primary').length, 2)
})

test('what a prepare phase has read is not missing from a later query', async () => {
  const on = await createDatabase()
  await using registers = await startRegisters(on(primary), [on(replica)])
  await registers.untilReplicaServes({}, 'store/own')
  await pause(replica)
  await registers.call({}, 'store/write', 'name', 1)
  const reader: Session = {}

  assert.equal((await registers.call(reader, 'store/prepared', 'name')).version, 1)
  assert.equal((await registers.call(reader, 'store/own', 'name')).version, 1)
})

test('a caller that was told that a workflow has completed reads what the workflow wrote', async () => {
  const [on, front] = [await createDatabase(), await createDatabase()]
  const frontUrl = front(primary).url
  await using registers = await startRegisters(on(primary), [on(replica)], { frontUrl })
  await registers.untilReplicaServes({}, 'store/own')
  await pause(replica)
  const session: Session = {}

  await registers.call(session, 'front/writeInWorkflow', 'name', 1)
  await eventually(
    async () => (await registers.call(session, 'front/isWorkflowCompleted', 'name')).version === 1,
    'the workflow completes',
  )

  assert.equal((await registers.call(session, 'store/own', 'name')).version, 1)
})

for (const text of ['select pg_current_xact_id()', 'select pg_current_wal_lsn()']) {
  test(`a query that only a primary can run is repeated there (${text})`, async () => {
    const on = await createDatabase()
    await using registers = await startRegisters(on(primary), [on(replica)], {
      hold: async (tx) => tx.query(text),
    })
    await registers.untilReplicaServes({}, 'store/eventual')

    assert.equal((await registers.call({}, 'store/held', 'name')).version, 0)
  })
}

test('a malformed, foreign or forged token is rejected, and is never returned', async () => {
  const on = await createDatabase()
  await using registers = await startRegisters(on(primary), [on(replica)])
  const session: Session = {}
  await registers.call(session, 'store/write', 'name', 1)
  const { token = '' } = session
  const [foreign, ahead] = ['store=1.1.1', token.replace(/\w+$/, 'ffffffffff')]

  for (const text of ['x', `${token},${token}`, token.replace('.1.', '.9.'), foreign, ahead])
    assert.equal(
      (await registers.call({ token: text }, 'store/own', 'name')).code,
      'HF_POSITION_INVALID',
    )
  for (const each of [{ token: foreign }, { token: ahead }]) {
    await registers.call(each, 'store/own', 'name')
    assert.equal((await registers.call(each, 'store/own', 'name')).version, 1)
  }
})

test('during a rolling deploy, a write on an instance without replicas is not missed', async () => {
  const on = await createDatabase()
  await using old = await startRegisters(on(primary), [])
  await using next = await startRegisters(on(primary), [on(replica)])
  await next.untilReplicaServes({ token: 'store=latest' }, 'store/own')
  await pause(replica)
  const session: Session = {}

  await old.call(session, 'store/write', 'name', 1)

  assert.equal(session.token, 'store=latest')
  assert.equal((await next.call(session, 'store/own', 'name')).version, 1)
})

test('without WAL functions, the primary serves writers and replicas serve the rest', async () => {
  const on = await createDatabase('app')
  const admin = on(primary).url.replace('app@', 'postgres@')
  await queryOnce(admin, 'revoke execute on function pg_control_system from public')
  await catchUp(replica, primary)
  await using registers = await startRegisters(on(primary), [on(replica)])
  await registers.untilReplicaServes({}, 'store/bounded')
  const session: Session = {}

  await registers.call(session, 'store/write', 'name', 1)

  assert.equal((await registers.call(session, 'store/own', 'name')).version, 1)
  assert.equal(registers.routes.at(-1)?.reason, 'no-position')
})

test('a query that recovery cancels is repeated on the primary', async () => {
  const on = await createDatabase()
  await configure(replica, 'max_standby_streaming_delay', '0')
  let hasConflicted = false
  const hold = async (): Promise<void> => {
    if (hasConflicted) return
    hasConflicted = true
    await queryOnce(on(primary).url, 'alter table register add unused int')
    await catchUp(replica, primary)
  }
  await using registers = await startRegisters(on(primary), [on(replica)], { hold })
  await registers.untilReplicaServes({}, 'store/eventual')

  assert.deepEqual(await registers.call({}, 'store/held', 'name'), { version: 0, code: undefined })
  assert.equal(registers.routes.at(-1)?.replica, undefined)
})

test('without any replica, their queries leave half of the pool to commands', async () => {
  const on = await createDatabase()
  await spare.crash()
  const gate = Promise.withResolvers<void>()
  let held = 0
  const hold = async (): Promise<void> => {
    held += 1
    await gate.promise
  }
  await using registers = await startRegisters(on(primary), [on(spare)], { hold })
  const codes: unknown[] = []
  const reads = Array.from({ length: 20 }, async () =>
    codes.push((await registers.call({}, 'store/held', 'name')).code),
  )
  await eventually(() => codes.length === 15 && held === 5, 'the others are rejected')

  const write = await registers.call({}, 'store/write', 'name', 1)
  gate.resolve()
  await Promise.all(reads)

  assert.equal(write.code, undefined)
  assert.equal(codes.filter((code) => code === 'HF_OVERLOADED').length, 15)
  assert.equal((await registers.inspect())[0]?.replicas?.[0]?.state, 'unreachable')
})

test('a URL of a primary, another database or another cluster is refused', async () => {
  await using other = await startCluster()
  const on = await createDatabase()

  await assert.rejects(startRegisters(on(primary), [on(primary)]), /it is a primary/)
  await assert.rejects(startRegisters(on(primary), [replica]), /it is the database 'postgres'/)
  await assert.rejects(startRegisters(on(primary), [other.standby]), /another cluster/)
  const replicas = new Map([
    ['own', on(replica)],
    ['other', { url: other.standby.url }],
  ])
  const results = await checkReplicas('store', { primary: on(primary), replicas }, nodeClock)
  assert.deepEqual(
    results.map(({ status }) => status),
    ['pass', 'fail'],
  )
})

test('a deposed primary serves a primary query with old data, and refuses a linearizable one', async () => {
  await using pair = await startCluster()
  await untilReplicating(pair.primary.url)
  await assert.rejects(
    startRegisters(pair.primary, [], { strongest: 'linearizable' }),
    /cannot prove/,
  )
  await using deposed = await startRegisters(pair.primary, [], {
    strongest: 'linearizable',
    durability: 'quorum',
  })
  await eventually(
    async () => (await deposed.call({}, 'store/write', 'name', 1)).code === undefined,
    'the write succeeds',
  )
  await eventually(
    async () => (await deposed.call({}, 'store/strongest', 'name')).version === 1,
    'it is read',
  )

  await pair.standby.promote()
  await queryOnce(pair.standby.url, 'update register set version = 2')

  assert.equal((await deposed.call({}, 'store/strongest', 'name')).code, 'HF_DB_NO_QUORUM')
  assert.equal((await deposed.call({}, 'store/primary', 'name')).version, 1)
  // This releases the waiting commits, so that the service can stop.
  await setStandbyNames(pair.primary.url, '')
})

// The primary is restored from a snapshot, and its standby is not. The standby has the same timeline, higher LSNs and
// later heartbeats, all from a history that was discarded.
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
