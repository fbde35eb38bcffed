/**
 * The rules of the work queue for events, as tests that take the transport as a parameter.
 *
 * Events cannot use the driver of `rules.pg.test.ts`, because their sender and their handler are in different
 * services, and a delivered event leaves no row. They also lack these options: `priority`, `key`, `rate`, `breaker`,
 * `concurrency.max`, `concurrency.maxPerKey`, `timeout`, `onFailed`, `retryAfter`, unique keys and checkpoints.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { redrive, skip } from '../../../src/core/events/dead-letters.ts'
import type { DatabaseEngine } from '../../support/databases.ts'
import { EventRig, type Handling } from './event-rig.ts'
import type { Transport } from './event-transports.ts'
import { DAY, HOUR, MINUTE, range, SECOND, tenant } from './rig.ts'
import { isFull } from '../../support/level.ts'

type Open = (handling?: Handling) => Promise<EventRig>

const BROKEN = new TypeError('broken')
const LOCKED = new HoldfastError('HF_DB_LOCK_TIMEOUT', { detail: 'the test holds a lock' })
const BRIEF_RETRY = { maxAttempts: 2, maxDuration: '30m' } as const

const run = (): void => {}
const labels = (prefix: string, count: number): string =>
  range(count)
    .map((n) => `${prefix}${n}`)
    .join(' ')

/** Returns a handler that throws for the events whose labels start with `a`. */
const failing = (error: Error) => (label: string) => {
  if (label.startsWith('a')) throw error
}

/** Lets an event be retried until it has ended, and returns the delays. */
async function followRetries(rig: EventRig, label: string): Promise<number[]> {
  const delaysMs: number[] = []
  while (delaysMs.length < 100) {
    const { status, dueInMs } = await rig.read(label)
    if (status !== 'scheduled') break
    const { startedMs } = rig
    delaysMs.push(rig.time.nowMs + dueInMs - startedMs)
    await rig.time.advance(Math.max(0, dueInMs) + 1)
    // After a jump, the relay first has to acquire its lease again.
    for (let steps = 0; rig.startedMs === startedMs; steps += 1) {
      assert.ok(steps < 6, `${label} is overdue`)
      await rig.time.advance(SECOND / 2)
    }
  }
  return delaysMs
}

function states(open: Open): void {
  test('an event is blocked, running and scheduled, and is deleted when it is done', async () => {
    await using rig = await open({ retry: ['3s'] })
    await rig.emit('a.1 a.2')
    await rig.assertEvent('a.1', 'running')
    await rig.end('a.1', BROKEN)
    await rig.assertEvent('a.1', 'scheduled', { failures: 1, dueInMs: 3 * SECOND })
    await rig.time.advance(SECOND, 4)
    await rig.assertEvent('a.2', 'blocked')
    await rig.end('a.1')
    await rig.assertEvent('a.1', 'absent')
    rig.assertStarted('a.1 a.1 a.2')
  })

  test('a blocked event takes no slot', async () => {
    await using rig = await open({ concurrency: 2 })
    await rig.emit(labels('a.', 10))
    await rig.emit('b')
    rig.assertStarted('a.0 b')
  })
}

function turns(open: Open): void {
  test('tenants, users without one, and events without a user take turns', async () => {
    await using rig = await open({ concurrency: 1 })
    await rig.emit(labels('t', 10), tenant('t', 'ada'))
    await rig.emit(labels('T', 10), tenant('t', 'bob'))
    await rig.emit(labels('z', 10), { id: 'zoe' })
    await rig.emit(labels('n', 10))
    for (let ends = 0; ends < 14; ends += 1) await rig.end([...rig.running.keys()].join())
    // The first three were sent before the other accounts had a slot.
    const accounts = rig
      .takeStarted()
      .slice(3)
      .map((label) => label.charAt(0).toLowerCase())
    for (const account of 'tzn')
      assert.equal(accounts.filter((each) => each === account).length, 4, accounts.join(' '))
  })

  test('an account gets three quarters of the concurrency, whatever its keys', async () => {
    await using rig = await open({ concurrency: 8 })
    await rig.emit(labels('e', 100), tenant('evil'))
    assert.equal(rig.takeStarted().length, 6)
    await rig.emit('a1 a2 a3', tenant('a'))
    assert.equal(rig.takeStarted().length, 2)
  })

  test('a slot goes to the account that runs the fewest events', async () => {
    await using rig = await open({ concurrency: 4 })
    await rig.emit('a1 a2', tenant('a'))
    await rig.emit('b1 b2', tenant('b'))
    await rig.emit('a3', tenant('a'))
    await rig.emit('b3 b4', tenant('b'))
    await rig.end('b1')
    await rig.end('b2')
    assert.equal(rig.takeStarted().toSorted().join(' '), 'a1 a2 b1 b2 b3 b4')
  })
}

function failures(open: Open): void {
  test("a list of delays applies exactly, and again after an operator's retry", async () => {
    await using rig = await open({ retry: ['1m', '2d', '5s'], run: failing(BROKEN) })
    await rig.emit('a')
    assert.deepEqual(await followRetries(rig, 'a'), [MINUTE, 2 * DAY, 5 * SECOND])
    await rig.assertEvent('a', 'parked', { failures: 4 })
    await redrive(rig.db)
    await rig.time.advance(SECOND, 2)
    assert.deepEqual(await followRetries(rig, 'a'), [MINUTE, 2 * DAY, 5 * SECOND])
  })

  test('an operator can retry or skip an event before it is parked', async () => {
    await using rig = await open({ retry: ['1h'], run: (label) => assert.notEqual(label, 'a.1') })
    await rig.emit('a.1 a.2')
    await redrive(rig.db, { key: 'a' })
    await rig.time.advance(SECOND, 2)
    rig.assertStarted('a.1 a.1')
    await skip(rig.db, { key: 'a' }, { by: 'test', reason: 'It is obsolete.' })
    await rig.time.advance(SECOND, 2)
    rig.assertStarted('a.2')
  })

  for (const [onDeadLetter, status, next] of [
    ['block', 'parked', 'blocked'],
    ['skip', 'failed', 'absent'],
  ] as const)
    test(`a failure counts against that event only, which ends ${status} with '${onDeadLetter}'`, async () => {
      await using rig = await open({
        retry: [],
        onDeadLetter,
        run: (label) => assert.notEqual(label, 'a.1'),
      })
      await rig.emit('a.1 a.2 b')
      // `a.2` may wait for the next poll, and would expire during the jump.
      await rig.time.advance(SECOND, 2)
      await rig.time.advance(8 * DAY)
      await rig.time.advance(SECOND, 3)
      await rig.assertEvent('a.1', status, { failures: 1 })
      await rig.assertEvent('a.2', next)
      await rig.assertEvent('b', 'absent')
    })

  test('an operator sees why a statement has failed', async () => {
    const detail = 'relation "lines" does not exist (42P01)'
    await using rig = await open({
      run: failing(new HoldfastError('HF_DB_STATEMENT_FAILED', { detail })),
    })
    await rig.emit('a')
    assert.match((await rig.read('a')).error, /relation "lines" does not exist/)
  })

  test('a timeout fails the attempt of that event only', async () => {
    await using rig = await open({ retry: ['1h'] })
    await rig.emit('slow next')
    await rig.end('next')
    // Over HTTP, the first timeout could be an outage, so it counts only after a health probe.
    await rig.time.advance(SECOND, 22)
    await rig.assertEvent('slow', 'scheduled', { failures: 1 })
    assert.match((await rig.read('slow')).error, /HF_CALL_TIMEOUT|HF_DEADLINE_EXPIRED/)
    await rig.assertEvent('next', 'absent')
  })
}

function backoff(open: Open): void {
  test('the delay doubles from 1 second to 1 hour, and 34 attempts last up to 23 hours', async () => {
    await using rig = await open({ run: failing(BROKEN) })
    await rig.emit('a')
    for (const [n, ms] of (await followRetries(rig, 'a')).entries()) {
      const fullMs = Math.min(SECOND * 2 ** n, HOUR)
      assert.ok(ms >= fullMs / 2 && ms <= fullMs, `delay ${n} is ${ms} ms`)
    }
    assert.ok(rig.time.nowMs > 14 * HOUR && rig.time.nowMs < 23 * HOUR)
    assert.equal(rig.takeStarted().length, 34)
    await rig.assertEvent('a', 'parked', { failures: 34 })
    assert.match((await rig.read('a')).error, /TypeError: broken/)
  })

  test('an event that is turned away uses no attempt, its delay grows to 5 minutes, and it ends at maxDuration', async () => {
    await using rig = await open({ retry: BRIEF_RETRY, run: failing(LOCKED) })
    await rig.emit('a')
    const delaysMs = await followRetries(rig, 'a')
    assert.ok(Math.min(...delaysMs) <= SECOND && Math.max(...delaysMs) <= 5 * MINUTE)
    assert.ok(delaysMs.slice(-4).every((ms) => ms >= 2.5 * MINUTE))
    assert.ok(rig.time.nowMs >= 30 * MINUTE && rig.time.nowMs < 36 * MINUTE)
    await rig.assertEvent('a', 'parked', { failures: 0 })
    assert.match((await rig.read('a')).error, /retry.maxDuration/)
  })
}

function waiting(open: Open): void {
  test('an outage of the consumer uses neither an attempt nor maxDuration', async () => {
    await using rig = await open({ retry: BRIEF_RETRY })
    await rig.emit('a')
    await rig.end('a', BROKEN)
    rig.kill('mail')
    await rig.emit('b')
    for (let jumps = 0; jumps < 4; jumps += 1) {
      await rig.time.advance(25 * MINUTE)
      await rig.time.advance(SECOND, 2)
    }
    await rig.start('mail')
    while (rig.running.size < 2 && rig.time.nowMs < 102 * MINUTE) await rig.time.advance(SECOND)
    await rig.end('a', LOCKED)
    await rig.assertEvent('a', 'scheduled', { failures: 1 })
    await rig.assertEvent('b', 'running', { failures: 0 })
  })
}

function crashes(open: Open): void {
  test('another worker takes an event over after 15 seconds, which uses no attempt', async () => {
    await using rig = await open()
    await rig.emit('a')
    rig.kill('shop', 'mail')
    await rig.start('mail', 'shop')
    await rig.time.advance(SECOND, 14)
    rig.assertStarted('a')
    await rig.time.advance(SECOND, 2)
    rig.assertStarted('a')
    await rig.assertEvent('a', 'running', { crashes: 1, failures: 0 })
  })

  test('after two crashes, suspects start one at a time, beside other events', async () => {
    await using rig = await open()
    for (const label of 'ab') await rig.emit(label, tenant(label))
    await rig.crash()
    assert.equal(rig.takeStarted().length, 4)
    await rig.crash()
    await rig.emit('c')
    rig.assertStarted('a c')
    await rig.end('a')
    await rig.time.advance(SECOND)
    rig.assertStarted('b')
  })

  test("three parked events stop only their account's work", async () => {
    await using rig = await open()
    await rig.emit('a b c', tenant('evil'))
    await rig.db.query(`update hf.waiting_event set crashes = 5`)
    await rig.crash()
    rig.takeStarted()
    await rig.emit('stopped', tenant('evil'))
    await rig.emit('foreign', tenant('acme'))
    rig.assertStarted('foreign')
    await skip(rig.db, { key: 'a' }, { by: 'test', reason: 'It crashes the process.' })
    await rig.time.advance(SECOND, 2)
    rig.assertStarted('stopped')
  })
}

function crashLoops(open: Open, transport: Transport): void {
  test("after three crashes, the account's other events wait", async () => {
    await using rig = await open()
    await rig.emit('bad', { id: 'ada' })
    for (let count = 0; count < 3; count += 1) await rig.crash()
    await rig.emit('own', { id: 'ada' })
    await rig.emit('foreign', { id: 'bob' })
    rig.assertStarted('bad bad bad bad foreign')
    await rig.end('bad')
    await rig.time.advance(SECOND, 2)
    rig.assertStarted('own')
  })

  test('after six crashes, an event is parked until an operator retries it', async () => {
    await using rig = await open()
    await rig.emit('a')
    for (let count = 0; count < 6; count += 1) await rig.crash()
    await rig.time.advance(DAY)
    await rig.time.advance(SECOND, 2)
    rig.assertStarted('a a a a a a')
    await rig.assertEvent('a', 'parked', { failures: 0 })
    await redrive(rig.db)
    await rig.time.advance(SECOND, 6)
    rig.assertStarted('a')
  })

  if (transport.createBroker === undefined)
    test('an event that keeps crashing only its consumer is parked, and uses no attempt', async () => {
      await using rig = await open({ retry: [] })
      await rig.emit('a')
      for (let steps = 0; (await rig.read('a')).status !== 'parked'; steps += 1) {
        assert.ok(steps < 200)
        if (rig.running.has('a')) {
          rig.kill('mail')
          await rig.start('mail')
        }
        await rig.time.advance(SECOND)
      }
      // The first lost connection could be an outage.
      assert.equal(rig.takeStarted().length, 7)
      await rig.assertEvent('a', 'parked', { failures: 0, crashes: 6 })
    })
}

function shutdowns(open: Open): void {
  for (const side of ['shop', 'mail'] as const)
    test(`a shutdown of ${side} lets running events finish, and uses no attempt`, async () => {
      await using rig = await open({ retry: [] })
      await rig.emit('a.1 a.2')
      await rig.drain(side)
      await rig.time.advance(SECOND, 5)
      await rig.end('a.1')
      await rig.assertEvent('a.1', 'absent')
      await rig.time.advance(SECOND)
      await rig.start(side)
      for (let steps = 0; steps < 30 && rig.running.size === 0; steps += 1)
        await rig.time.advance(SECOND)
      rig.assertStarted('a.1 a.2')
      await rig.assertEvent('a.2', 'running', { failures: 0, crashes: 0 })
    })

  test('a consumer starts nothing from the moment that it is asked to stop', async () => {
    await using rig = await open()
    await rig.emit('a')
    await rig.drain('mail')
    await rig.emit('b')
    await rig.time.advance(SECOND, 3)
    rig.assertStarted('a')
  })
}

function pauses(open: Open): void {
  test('a pause lets running events finish, and uses neither an attempt nor maxDuration', async () => {
    await using rig = await open({ retry: { maxAttempts: 1, maxDuration: '10m' } })
    await rig.emit('a')
    await rig.override({ pause: true })
    await rig.emit('b')
    await rig.end('a')
    await rig.assertEvent('a', 'absent')
    for (let jumps = 0; jumps < 5; jumps += 1) {
      await rig.time.advance(11 * MINUTE)
      await rig.time.advance(SECOND, 2)
    }
    rig.assertStarted('a')
    await rig.time.advance(6 * MINUTE)
    await rig.time.advance(SECOND, 2)
    await rig.end('b', LOCKED)
    await rig.assertEvent('b', 'scheduled', { failures: 0 })
  })

  test("a paused tenant's backlog does not delay another tenant", async () => {
    await using rig = await open({ concurrency: 1, run })
    await rig.override({ pause: true }, 'a')
    await rig.emit(labels('a', 50), tenant('a'))
    await rig.time.advance(SECOND)
    await rig.emit('b', tenant('b'))
    rig.assertStarted('b')
  })

  test('an override limits one tenant or user', async () => {
    await using rig = await open()
    for (const account of 'ab') await rig.override({ concurrency: 1 }, account)
    await rig.emit('a.1 A', tenant('a'))
    await rig.emit('b.1 B', { id: 'b' })
    await rig.emit('c.1 C', tenant('c', 'b'))
    const initials = rig.takeStarted().map((label) => label.charAt(0).toLowerCase())
    assert.equal(initials.join(' '), 'a b c c')
  })
}

type Section = (open: Open, transport: Transport) => void

const SECTIONS: readonly Section[] = [states, turns, failures, waiting, crashes, shutdowns, pauses]

/** A push checks these only over HTTP, because the queue decides them and they take many steps. */
const SLOW_SECTIONS: readonly Section[] = [backoff, crashLoops]

/** Defines the tests of the rules that a claim enforces, for a subscription that has its own line. */
export function defineSiblingRules(engine: DatabaseEngine, transport: Transport): void {
  const siblings = { phase: 'prepare', run: async () => {} } as const
  for (const section of [states, turns, crashes, ...(isFull ? [crashLoops] : [])])
    suite(`${section.name} of one of several subscriptions on ${engine.name}`, () => {
      section((handling) => EventRig.open(engine, transport, { ...handling, siblings }), transport)
    })
}

/** Defines the tests of the first `count` sections. */
export function defineEventRules(
  engine: DatabaseEngine,
  transport: Transport,
  count = Infinity,
): void {
  const hasAll = isFull || transport.createBroker === undefined
  for (const section of [...SECTIONS, ...(hasAll ? SLOW_SECTIONS : [])].slice(0, count))
    suite(`${section.name} of events through ${transport.name} on ${engine.name}`, () => {
      section((handling) => EventRig.open(engine, transport, handling), transport)
    })
}
