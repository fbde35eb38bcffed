import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { checkSessions, type SessionEntry } from '../support/replicas/session-guarantees.ts'

function entry(
  session: string,
  what: SessionEntry['what'],
  version: number,
  [startedAtMs, endedAtMs]: readonly [number, number?],
): SessionEntry {
  const end = endedAtMs === undefined ? {} : { endedAtMs }
  return { session, what, key: 'x', version, startedAtMs, ...end }
}

function violatedRules(
  history: readonly SessionEntry[],
  stalenessMaxMs?: number,
): readonly string[] {
  const options = stalenessMaxMs === undefined ? {} : { stalenessMaxMs }
  return checkSessions(history, options).findings.map(({ rule }) => rule)
}

test('sessions-read-their-own-writes: a session must see its own write, but other sessions need not', () => {
  const write = entry('s1', 'write', 1, [0, 1])

  assert.deepEqual(checkSessions([write, entry('s1', 'read', 0, [2, 3])]).findings, [
    {
      rule: 'own-write',
      message: 'session s1 read version 0 of x after it wrote version 1',
      entries: [0, 1],
    },
  ])
  assert.deepEqual(violatedRules([write, entry('s2', 'read', 0, [2, 3])]), [])
})

test('sessions-read-their-own-writes: a session need not see its own unacknowledged write', () => {
  assert.deepEqual(
    violatedRules([entry('s1', 'write', 1, [0]), entry('s1', 'read', 0, [2, 3])]),
    [],
  )
})

test('session-reads-are-monotonic: a session that reads an older version than before is reported', () => {
  const history = [
    entry('w', 'write', 1, [0, 1]),
    entry('w', 'write', 2, [1, 2]),
    entry('s1', 'read', 2, [3, 4]),
    entry('s2', 'read', 1, [5, 6]),
  ]

  assert.deepEqual(violatedRules(history), [])
  assert.deepEqual(violatedRules([...history, entry('s1', 'read', 1, [5, 6])]), ['monotonic'])
})

test('read-staleness-is-bounded: staleness is measured from the first acknowledged write that the read missed', () => {
  const history = [
    entry('w', 'write', 1, [0, 10]),
    entry('w', 'write', 2, [10, 20]),
    entry('w', 'write', 3, [20, 30]),
    entry('s1', 'read', 1, [120, 125]),
  ]

  assert.deepEqual(violatedRules(history, 100), [])
  assert.deepEqual(checkSessions(history, { stalenessMaxMs: 99 }).findings, [
    {
      rule: 'stale',
      message:
        'session s1 read version 1 of x, but version 2 was acknowledged 100 ms earlier, which exceeds the limit of 99 ms',
      entries: [1, 3],
    },
  ])
})

test('read-staleness-is-bounded: a higher version that was acknowledged earlier also counts toward staleness', () => {
  const history = [
    entry('w1', 'write', 1, [0, 500]),
    entry('w2', 'write', 2, [1, 5]),
    entry('s1', 'read', 0, [106, 107]),
  ]

  assert.deepEqual(violatedRules(history, 100), ['stale'])
  assert.deepEqual(violatedRules(history, 101), [])
})

test('versions-are-never-invented: a read of a version that was never written is reported', () => {
  assert.deepEqual(violatedRules([entry('s1', 'read', 4, [0, 1])]), ['invented'])
})

const plans = fc.array(
  fc.record({ isWrite: fc.boolean(), session: fc.constantFrom('a', 'b', 'c') }),
  { maxLength: 40 },
)
type Plan = typeof plans extends fc.Arbitrary<infer Value> ? Value : never

/**
 * Simulates one operation per millisecond. Writes are acknowledged immediately, and reads see the
 * state from `lagMs` ago.
 */
function simulateReplica(plan: Plan, lagMs: number): readonly SessionEntry[] {
  const writesUpTo = (now: number): number =>
    plan.filter(({ isWrite }, at) => isWrite && at <= now).length
  return plan.map(({ isWrite, session }, now) =>
    entry(session, isWrite ? 'write' : 'read', writesUpTo(isWrite ? now : now - lagMs), [now, now]),
  )
}

test('staleness never exceeds the replica lag, and a replica without lag violates no rule', async () => {
  await fc.assert(
    fc.property(plans, fc.integer({ min: 1, max: 8 }), (plan, lagMs) => {
      assert.deepEqual(violatedRules(simulateReplica(plan, 0), 0), [])
      assert.ok(!violatedRules(simulateReplica(plan, lagMs), lagMs - 1).includes('stale'))
      assert.ok(!violatedRules(simulateReplica(plan, lagMs)).includes('monotonic'))
    }),
  )
})

test('sessions-read-their-own-writes: a lagging replica is reported if and only if a session reads too soon after its own write', async () => {
  await fc.assert(
    fc.property(plans, fc.integer({ min: 1, max: 8 }), (plan, lagMs) => {
      const history = simulateReplica(plan, lagMs)
      const isOwnMissed = plan.some(
        ({ isWrite, session }, at) =>
          !isWrite &&
          plan.some(
            (other, w) => other.isWrite && other.session === session && w <= at && w > at - lagMs,
          ),
      )
      assert.equal(violatedRules(history).includes('own-write'), isOwnMissed)
    }),
  )
})
