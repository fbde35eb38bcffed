/**
 * C6: a replica serves old data after the user's own write. The history checkers judge every level
 * on a real primary with a delayed and a paused replica, and after a promotion that loses writes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { checkSessions, type SessionEntry } from '../support/replicas/session-guarantees.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import {
  catchUp,
  configure,
  disconnect,
  pause,
  replayUntilCommit,
  startReplicatedCluster,
} from '../support/replicas/cluster.ts'
import { type Registers, type Session, startRegisters } from '../support/replicas/running.ts'
import { STALENESS_MS } from '../support/replicas/system.ts'

const LEVELS = ['own', 'bounded', 'eventual', 'primary'] as const
type Entry = SessionEntry & { readonly level?: string }

/** Each session writes its own key, and reads it and another's at every level, for two bounds. */
async function runWorkload(
  registers: Registers,
  prefix: string,
  sendsToken: boolean,
): Promise<Entry[]> {
  const history: Entry[] = []
  const untilMs = performance.now() + 2 * STALENESS_MS
  const sessions = [0, 1, 2].map(async (number) => {
    const [session, own] = [`${prefix}${number}`, {}]
    const request = async (level: string, key: string, written?: number): Promise<void> => {
      const startedAtMs = performance.now()
      const response = await registers.call(sendsToken ? own : {}, `store/${level}`, key, written)
      if (response.code === 'HF_OVERLOADED') return
      assert.equal(response.code, undefined)
      const [what, endedAtMs] = [
        written === undefined ? 'read' : 'write',
        performance.now(),
      ] as const
      const version = written ?? response.version ?? 0
      history.push({ session, what, key, version, startedAtMs, endedAtMs, level })
    }
    for (let version = 1; version <= 5 || performance.now() < untilMs; version += 1) {
      await request('write', session, version)
      for (const level of LEVELS) {
        await request(level, session)
        await request(level, `${prefix}${(number + 1) % 3}`)
      }
    }
  })
  await Promise.all(sessions)
  return history
}

/** Returns the rules that the reads of one level break. */
function brokenRules(
  history: readonly Entry[],
  level: string,
  stalenessMaxMs = Infinity,
): string[] {
  const entries = history.filter((each) => each.what === 'write' || each.level === level)
  const { findings } = checkSessions(entries, { stalenessMaxMs })
  return [...new Set(findings.map(({ rule }) => rule))]
}

function assertLevelsHold(history: readonly Entry[]): void {
  assert.deepEqual(brokenRules(history, 'own'), [])
  assert.deepEqual(brokenRules(history, 'primary', 0), [])
  assert.ok(!brokenRules(history, 'bounded', STALENESS_MS).includes('stale'))
  for (const level of LEVELS) assert.ok(!brokenRules(history, level).includes('invented'))
}

test('with a delayed and a paused replica, every level holds, unless the token is ignored', async () => {
  await using cluster = await startReplicatedCluster()
  const { primary, replicas } = cluster
  await using registers = await startRegisters(primary, replicas)
  for (const replica of replicas) await catchUp(replica, primary)
  await registers.untilReplicaServes({}, 'store/own')
  await configure(replicas[0], 'recovery_min_apply_delay', '30ms')
  await pause(replicas[1])

  const history = await runWorkload(registers, 'with', true)
  const ignoring = await runWorkload(registers, 'without', false)

  assertLevelsHold(history)
  assert.ok(brokenRules(history, 'eventual').includes('own-write'), 'the replicas did lag')
  assert.ok(brokenRules(ignoring, 'own').includes('own-write'))
})

test('a replica that has everything but the commit record does not serve the writer', async () => {
  await using cluster = await startReplicatedCluster()
  const {
    primary,
    replicas: [replica],
  } = cluster
  await using registers = await startRegisters(primary, [replica])
  await queryOnce(primary.url, 'alter table register add xid xid8 default pg_current_xact_id()')
  const [earlier, writer, retrier]: [Session, Session, Session] = [{}, {}, {}]
  // A query with a position token can use a replica however long it has been behind.
  await registers.call(earlier, 'store/write', 'other', 1)
  await registers.untilReplicaServes(earlier, 'store/own')
  await disconnect(replica)

  await registers.call(writer, 'store/write', 'name', 1)
  await registers.call(retrier, 'store/write', 'name', 1)
  const [row] = await queryOnce<{ xid: string }>(
    primary.url,
    `select xid::text from register where key = 'name'`,
  )
  await replayUntilCommit(replica, primary, row?.xid ?? '')
  await registers.untilReplicaServes(earlier, 'store/own')

  assert.deepEqual(await queryOnce(replica.url, 'select key from register'), [{ key: 'other' }])
  for (const session of [writer, retrier]) {
    // A probe that times out on a slow machine also sends a query to the primary.
    const versions = new Set<unknown>()
    await eventually(async () => {
      const { version, code } = await registers.call({ ...session }, 'store/own', 'name')
      if (code === 'HF_OVERLOADED') return false
      versions.add(version)
      return registers.routes.at(-1)?.reason === 'behind'
    }, 'the replica is available, but behind')
    assert.deepEqual([...versions], [1])
  }
})

test('a promotion that loses a write is reported to its writer, and only to it', async () => {
  await using cluster = await startReplicatedCluster()
  const {
    primary,
    replicas: [promoted, follower],
  } = cluster
  const [lucky, unlucky]: [Session, Session] = [{}, {}]
  {
    await using before = await startRegisters(primary, [promoted, follower])
    await disconnect(follower)
    await before.call(lucky, 'store/write', 'kept', 1)
    await queryOnce(primary.url, 'create table flushed ()')
    await catchUp(promoted, primary)
    await disconnect(promoted)
    await before.call(unlucky, 'store/write', 'lost', 1)
  }
  await primary.crash()
  await promoted.promote()
  await configure(follower, 'primary_conninfo', promoted.conninfo)
  await using after = await startRegisters(promoted, [promoted, follower])
  // This takes the new timeline's LSN far beyond the lost one.
  assertLevelsHold(await runWorkload(after, 'after', true))
  await after.untilReplicaServes({}, 'store/own')

  assert.equal((await after.call(lucky, 'store/own', 'kept')).version, 1)
  assert.equal((await after.call(unlucky, 'store/write', 'other', 1)).code, undefined)
  assert.equal((await after.call(unlucky, 'store/own', 'lost')).code, 'HF_POSITION_LOST')
  assert.equal((await after.call(unlucky, 'store/own', 'lost')).version, 0)
  assert.equal((await after.call(unlucky, 'store/own', 'other')).version, 1)
  assert.equal((await after.inspect())[0]?.replicas?.[0]?.state, 'mismatch')
})
