/**
 * Tests that the simulator skips idle time: long timers are cheap, fire on time and in order, meet
 * faults, and shrink like any other failure.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Duration } from 'holdfast'
import { contract, external, system } from 'holdfast/services'
import {
  type Check,
  explain,
  type SimulateOptions,
  simulate,
  type CustomServer,
  type Violation,
} from 'holdfast-dev/sim'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { renderReport, simulateEach } from '../../../packages/dev/src/sim/index.ts'
import { byLevel, isFull } from '../../support/level.ts'
import { assertProtected, findFailure } from '../../support/seeds.ts'
import { createReminderSystem, every, reminders } from './reminder-system.ts'
import { sleep } from './small-system.ts'

const HOUR = 3_600
const DAY = 24 * HOUR
const reminding = createReminderSystem()
const QUIET = { seeds: 1, faults: [], keepTrace: true } as const

function remindAfter(seconds: number, count = 1, repeats = 0): SimulateOptions['workload'] {
  return async (w) =>
    w.concurrently(count, async (n) =>
      w.retryUntilResolved(async () =>
        w.client(reminders).set.outcome({ id: `r${n}`, seconds, repeats }),
      ),
    )
}

function mailed(count: number): Check {
  return async ({ sql }) => (await sql('mailer')`select from log`).length === count
}

function linesOf(trace: readonly string[] | undefined, kind: string): readonly string[] {
  return (trace ?? []).filter((line) => line.trim().split(/\s+/, 3)[2] === kind)
}

async function measure(options: SimulateOptions): Promise<{ steps: number; statements: number }> {
  const { violations, events, trace } = await simulate(reminding, { ...QUIET, ...options })
  assert.deepEqual(violations, [])
  return { steps: events, statements: linesOf(trace, 'sql').length }
}

async function measureDelay(seconds: number) {
  return measure({ workload: remindAfter(seconds), finally: { mailed: mailed(1) } })
}

async function measureSleep(duration: Duration) {
  return measure({
    workload: async (w) => {
      await w.sleep(duration)
      await w.client(reminders).note({ id: 'a' })
    },
  })
}

test('a delayed event of up to 30 days costs about as much as one of 20 seconds', async () => {
  const short = await measureDelay(20)

  for (const seconds of byLevel({ push: [30 * DAY], full: [600, 72 * HOUR, 30 * DAY] })) {
    const long = await measureDelay(seconds)
    assert.ok(long.steps < 1.5 * short.steps, `${long.steps} steps, against ${short.steps}`)
    assert.ok(long.statements < 1.5 * short.statements)
  }
})

test('a long sleep of the workload costs less than twice as much as one of 20 seconds', async () => {
  const [short, long] = [await measureSleep('20s'), await measureSleep('30d')]

  assert.ok(long.steps < 2 * short.steps, `${long.steps} steps, against ${short.steps}`)
})

test('delayed events, sleeps and setTimeout fire on time and in order', async () => {
  const fired: string[] = []
  let startMs = 0
  const record = (name: string): void =>
    void fired.push(`${name} ${Math.floor((Date.now() - startMs) / 5_000) * 5}`)
  const { violations } = await simulate(createReminderSystem(record), {
    ...QUIET,
    workload: async (w) => {
      startMs = Date.now()
      await w.client(reminders).set({ id: 'late', seconds: 2 * DAY + 10 })
      await w.client(reminders).set({ id: 'early', seconds: HOUR })
      void sleep(DAY * 1_000).then(() => record('timeout'))
      await w.sleep('2d')
      record('sleep')
    },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(fired, ['early 3600', 'timeout 86400', 'sleep 172800', 'late 172810'])
})

test('a frequent interval misses the skipped ticks, and a daily one misses none', async () => {
  const ticks = { second: 0, day: 0 }
  await measure({
    allow: { emptyWorkload: true },
    workload: async (w) => {
      every(1_000, () => (ticks.second += 1))
      every(DAY * 1_000, () => (ticks.day += 1))
      await w.sleep('100h')
    },
  })

  assert.equal(ticks.day, 4)
  assert.ok(ticks.second < 200, `${ticks.second} ticks`)
})

test("a stub's timer fires on time, and a loop of short timers prevents skipping", async () => {
  const provider = external(contract('provider', {}))
  const withStub = system('stubbed', { services: reminding.services, external: [provider] })
  const firedAfterS: number[] = []
  const run = async (delayMs: number, repeats: boolean) => {
    const stub: CustomServer = ({ world: { timers, clock } }) => {
      const startMs = clock.monotonicMs()
      const fire = (): void => {
        if (repeats) timers.after(delayMs, fire)
        else firedAfterS.push(Math.round((clock.monotonicMs() - startMs) / 1_000))
      }
      timers.after(delayMs, fire)
      return { fetch: () => new Response() }
    }
    const workload = remindAfter(repeats ? 90 : 2 * DAY)
    const result = await simulate(withStub, { ...QUIET, stubs: { provider: stub }, workload })
    assert.deepEqual(result.violations, [])
    return linesOf(result.trace, 'skip').length
  }

  assert.deepEqual([await run(DAY * 1_000, false), firedAfterS], [2, [DAY]])
  assert.equal(await run(1_000, true), 0)
})

test('no lease is lost across a skip', async () => {
  const changes: string[] = []
  await measure({
    instances: { reminders: 2 },
    workload: remindAfter(72 * HOUR, 1, 8),
    onTelemetry: (event) => void (event.type === 'lease' && changes.push(event.change)),
  })

  assert.deepEqual(new Set(changes), new Set(['acquired', 'released']))
})

test('an idempotency key expires during a skip, as it would in production', async () => {
  for (const [duration, effects] of [
    ['20h', 1],
    ['30h', 2],
  ] as const) {
    await measure({
      workload: async (w) => {
        await w.client(reminders).note({ id: 'a' })
        await w.sleep(duration)
        await w.client(reminders).note({ id: 'a' })
      },
      finally: {
        effects: async ({ sql }) => (await sql('reminders')`select from log`).length === effects,
      },
    })
  }
})

test('a correct system passes with all faults, which also occur around a 30-day timer', async () => {
  for (const extra of [{}, { broker: 'reliable', instances: { reminders: 2 } }] as const) {
    const options = { ...extra, seeds: byLevel({ push: 1, full: 4 }), postgres: openPgliteMemory }
    const results = await simulateEach(reminding, {
      ...options,
      workload: remindAfter(30 * DAY, 3),
      finally: { mailed: mailed(3) },
    })

    assert.deepEqual(
      results.flatMap(({ violations }) => violations),
      [],
    )
    assert.ok(results.some(({ faultsFired }) => faultsFired.some((name) => /#\d{7}$/.test(name))))
  }
})

test('clock drift does not add up over skipped time', async () => {
  const result = await simulate(reminding, {
    seeds: byLevel({ push: [3], full: 4 }),
    faults: ['clock-skew'],
    workload: async (w) => {
      await w.client(reminders).set({ id: 'a', seconds: 300 * DAY })
      const startMs = Date.now()
      await w.sleep(`${300 * DAY + 10}s`)
      assert.equal(Math.floor((Date.now() - startMs) / 5_000) * 5, 300 * DAY + 10)
      await w.client(reminders).note({ id: 'a' })
    },
    finally: {
      order: async ({ sql }) => {
        const rows = await sql('reminders')`select what from log order by at`
        assert.equal(rows.map(({ what }) => what).join(), 'set,due,note')
      },
      mailed: mailed(1),
    },
  })

  assertProtected(result, ['clock-skew'])
})

const hasManyFaults = ({ faults }: Violation): boolean => faults.length > 3

// On a push, `long-timers-workflows.slow.test.ts` shrinks a failure behind a timer.
if (isFull)
  test('a bug behind a 72-hour timer is found and shrinks to at most three faults', async () => {
    let mails: string[] = []
    const buggy = createReminderSystem((id) => void mails.push(id))
    const options: SimulateOptions = {
      faults: ['duplicate', 'db-connection-lost', 'sql-error', 'response-loss'],
      workload: async (w) => {
        mails = []
        await remindAfter(72 * HOUR, 12)?.(w)
      },
      finally: { 'each reminder is mailed once': () => new Set(mails).size === mails.length },
    }
    const result = await findFailure(
      {
        recorded: 2,
        searchUpTo: 12,
        isFailure: ({ violations }) => violations.some(hasManyFaults),
      },
      (seeds) => simulate(buggy, { ...options, seeds }),
    )
    const violation = result.violations.find(hasManyFaults)
    assert.ok(violation !== undefined)

    const explained = await explain(buggy, options, violation)

    assert.ok(
      explained !== undefined && explained.faults.length <= 3,
      explained?.summary.join('\n'),
    )
    assert.match(explained.summary[0], /failed after 3d/)
  })

test('a run with a skip is deterministic, and its trace and diagram show the skip', async () => {
  const options = { seeds: [3, 3], keepTrace: true, workload: remindAfter(72 * HOUR, 2) }
  const [one, other] = await simulateEach(reminding, { ...options, postgres: openPgliteMemory })
  const html = renderReport({ title: '', steps: one?.steps ?? [], summary: [], replayCommand: '' })

  assert.equal(one?.hash, other?.hash)
  assert.match(linesOf(one?.trace, 'skip').join(), /2d 23h .* until delayed event reminders\.due/)
  assert.match(html, /skipped 2d 23h/)
})

test('waiting for timers does not use up the recovery timeout', async () => {
  await measure({
    recoveryTimeout: '10s',
    workload: remindAfter(25, 1, 2),
    finally: { mailed: mailed(3) },
  })
})

// On a push, `test/failures/poison-message.slow.test.ts` checks this report for an event without a delay.
if (isFull)
  test('a delayed event that is due but cannot be delivered is reported', async () => {
    const broken = createReminderSystem(() => assert.fail('no address'))
    const { violations } = await simulate(broken, {
      ...QUIET,
      recoveryTimeout: '10s',
      workload: remindAfter(72 * HOUR),
      allow: { errors: [{ operation: 'mailer<reminders.due', error: /no address/ }] },
    })

    assert.match(
      violations[0]?.detail ?? '',
      /reminders>mailer: 1 events dead-lettered after 34 attempts/,
    )
  })

test('work that sets timers forever ends the run with a report', async () => {
  for (const seconds of [HOUR, 5]) {
    const { violations } = await simulate(reminding, {
      ...QUIET,
      maxTimerWaits: 3,
      recoveryTimeout: '10s',
      workload: remindAfter(seconds, 1, 1e9),
    })

    assert.equal(violations[0]?.kind, 'liveness')
    assert.match(violations[0].detail, /reminders\.due on .* is due in .* may repeat forever/)
  }
})

test('timers that were all set by the workload do not count as repeating', async () => {
  await measure({
    maxTimerWaits: 0,
    workload: async (w) =>
      w.concurrently(3, async (n) =>
        w.client(reminders).set({ id: `r${n}`, seconds: DAY * (n + 1) }),
      ),
    finally: { mailed: mailed(3) },
  })
})

test('with skipIdleTime: false, the wait is simulated in full', async () => {
  const options = { ...QUIET, workload: remindAfter(80), finally: { mailed: mailed(1) } }
  const { trace, violations } = await simulate(reminding, { ...options, skipIdleTime: false })

  assert.deepEqual([violations, linesOf(trace, 'skip')], [[], []])
  assert.equal(linesOf((await simulate(reminding, options)).trace, 'skip').length, 1)
  await assert.rejects(simulate(reminding, { ...options, maxTimerWaits: -1 }), /maxTimerWaits/)
})
