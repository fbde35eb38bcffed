/**
 * What happens to an attempt in each situation, for every place in which the application's code runs.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { HoldfastError } from 'holdfast'
import {
  type AttemptRig,
  openRigs,
  type Context,
  hang,
  KINDS,
  type State,
  untilAborted,
} from './rig.ts'
import { isFull } from '../../support/level.ts'

const startRig = await openRigs()

function chargeCard(): never {
  throw new TypeError('declined with token=hunter2')
}

const turnAway = (): never => {
  throw new HoldfastError('HF_CIRCUIT_OPEN', { detail: 'the bank is down' })
}

/** The function does the same in every attempt. The state is read after `seconds`, with a limit of two attempts. */
interface Situation extends Partial<Pick<State, 'status' | 'failures'>> {
  readonly run: (context: Context) => unknown
  readonly seconds: number
  readonly starts: number
  /** Matches the code and the message of the first record in the history. */
  readonly recorded?: RegExp
  /** The number of errors in the log. */
  readonly logged: number
}

const FAILS_AT_ONCE = { seconds: 2, status: 'failed', starts: 1, failures: 1, logged: 0 }

const SITUATIONS: Readonly<Record<string, Situation>> = {
  'an undeclared value is a success': {
    run: () => ({ messageId: 'm-1' }),
    seconds: 0,
    status: 'completed',
    starts: 1,
    logged: 0,
  },
  'an error uses an attempt': {
    status: 'failed',
    starts: 2,
    failures: 2,
    logged: 2,
    run: chargeCard,
    seconds: 3,
    recorded: /^HF_HANDLER_FAILED .*TypeError: declined with token=\[redacted\]/,
  },
  '`fail` ends the retries': {
    ...FAILS_AT_ONCE,
    run: ({ fail }) => fail('no such card'),
    recorded: /^HF_FAIL_REQUESTED .*no such card/,
  },
  'a thrown `fail` ends the retries': {
    ...FAILS_AT_ONCE,
    run: ({ fail }) => Promise.reject(fail('no such card')),
    recorded: /^HF_FAIL_REQUESTED/,
  },
  '`retryAfter` waits for at least a second': {
    run: ({ retryAfter }) => retryAfter(Number(null) * 1_000),
    seconds: 0,
    status: 'scheduled',
    starts: 1,
    logged: 0,
    recorded: /^HF_RETRY_REQUESTED/,
  },
  '`retryAfter` with a time in the past waits too': {
    run: ({ retryAfter }) => retryAfter(new Date(0)),
    seconds: 0,
    status: 'scheduled',
    starts: 1,
    logged: 0,
    recorded: /^HF_RETRY_REQUESTED/,
  },
  '`retryAfter` explains a header that it cannot read': {
    run: ({ retryAfter }) => retryAfter(Number('Wed, 21 Oct 2026 07:28:00 GMT') * 1_000),
    seconds: 0,
    starts: 1,
    failures: 1,
    logged: 1,
    recorded: /received NaN. A `Retry-After` header/,
  },
  '`retryAfter` uses no attempt, and sets the delay': {
    run: ({ retryAfter }) => retryAfter(3_500),
    seconds: 10,
    status: 'scheduled',
    starts: 3,
    failures: 0,
    logged: 0,
    recorded: /^HF_RETRY_REQUESTED/,
  },
}

/** One kind for each place in which a history is stored. */
const RECORDING_KINDS = new Set(['job', 'step', 'event handler'])

for (const kind of KINDS)
  describe(kind, () => {
    for (const [name, { run, seconds, recorded, logged, ...expected }] of Object.entries(
      SITUATIONS,
    ))
      test(name, async () => {
        await using rig = await startRig(kind, { run, retry: { maxAttempts: 2 } })
        await rig.wait(seconds)
        await rig.time.advance(100, 2)

        await rig.assertState(expected)
        assert.equal(rig.errors.length, logged)
        const { history } = await rig.read()
        if (recorded === undefined) return assert.deepEqual(history, [])
        assert.equal(history.length, expected.starts)
        assert.match(`${history[0]?.code} ${history[0]?.message}`, recorded)
        assert.ok(!(await rig.lines()).includes('done'), 'the transaction is rolled back')
      })

    test('a timeout uses an attempt, and says what to do', async () => {
      await using rig = await startRig(kind, { run: untilAborted, retry: { maxAttempts: 2 } })
      await rig.time.advance(2_000, 20)

      // The sender of an event blames its first timeout on the consumer (timeouts-count-after-health-probe in
      // `edge-sender.ts`).
      const starts = kind === 'prepare phase' || kind === 'event handler' ? 3 : 2
      await rig.assertState({ status: 'failed', starts, failures: 2 })
      assert.equal(rig.errors.length, starts)
      const { history } = await rig.read()
      // A first delivery is answered after a second, so the sender never learns how that handler has ended.
      assert.equal(history.length, kind === 'event handler' ? 2 : starts)
      assert.match(history[0]?.message ?? '', /`timeout`|enqueue a job for longer work/)
    })

    test('work that Holdfast turns away uses no attempt', async () => {
      await using rig = await startRig(kind, {
        run: (_, start) => (start < 4 ? turnAway() : undefined),
        retry: { maxAttempts: 2 },
      })
      await rig.wait(10)
      await rig.assertState({ status: 'completed', starts: 4, failures: 0 })
    })

    test('a `retryAfter` that is not returned is reported, and nothing runs again', async () => {
      await using rig = await startRig(kind, {
        run: ({ retryAfter }) => void retryAfter('1s'),
      })
      await rig.wait(3)
      await rig.assertState({ status: kind.includes('step') ? 'parked' : 'failed', starts: 1 })
      assert.match(String(rig.errors[0]), /must return/)
    })

    if (!isFull && !RECORDING_KINDS.has(kind)) return

    test('the history keeps the first three attempts and the latest seven, and where they ran', async () => {
      await using rig = await startRig(kind, {
        run: chargeCard,
        retry: { maxAttempts: 12, maxDelay: '500ms' },
      })
      await rig.wait(14)

      const { history } = await rig.read()
      assert.deepEqual(
        history.map(({ attempt }) => attempt),
        [1, 2, 3, 6, 7, 8, 9, 10, 11, 12],
      )
      for (const { worker, release, stack, traceId, startedAtMs, durationMs } of history) {
        assert.deepEqual([worker, release, durationMs], ['host-1', 'v1', 0])
        assert.match(stack ?? '', /chargeCard/)
        assert.match(traceId ?? '', /^[\da-f]{32}$/)
        assert.ok(Math.abs(rig.time.wallMs - startedAtMs) < 15_000)
      }
      assert.doesNotMatch(JSON.stringify(history), /hunter2/)
    })
  })

/** What the function does first, what then happens to its worker, and the code in the history. */
const INTERRUPTIONS: Readonly<
  Record<string, readonly [Situation['run'], (rig: AttemptRig) => Promise<void>, string]>
> = {
  'a crash': [hang, (rig) => rig.crash(), 'HF_LEASE_EXPIRED'],
  'a deploy': [untilAborted, (rig) => rig.deploy(), 'HF_JOB_INTERRUPTED'],
  'a deploy whose signal is ignored': [hang, (rig) => rig.deploy(), 'HF_JOB_INTERRUPTED'],
  'an open circuit breaker': [turnAway, (rig) => rig.wait(2), 'HF_CIRCUIT_OPEN'],
}

for (const kind of ['job', 'step'] as const)
  describe(`an interrupted ${kind}`, () => {
    for (const [name, [first, interrupt, code]] of Object.entries(INTERRUPTIONS)) {
      const run = (context: Context, start: number) => (start === 1 ? first(context) : undefined)

      test(`counts its start after ${name}, and uses no retry`, async () => {
        await using rig = await startRig(kind, { run, retry: { maxAttempts: 2 } })
        await interrupt(rig)

        await rig.assertState({ status: 'completed', starts: 2, failures: 0 })
        assert.deepEqual(rig.starts, [1, 2])
        const { history } = await rig.read()
        assert.deepEqual(
          history.map((each) => [each.attempt, each.code, each.worker, each.release]),
          [[1, code, 'host-1', 'v1']],
        )
      })

      test(`with one attempt waits for an operator after ${name}`, async () => {
        await using rig = await startRig(kind, { run, retry: { maxAttempts: 1 } })
        await interrupt(rig)
        await rig.time.advance(600_000, 2)

        await rig.assertState({ status: 'parked', starts: 1 })
        assert.match((await rig.read()).error ?? '', /HF_OUTCOME_UNKNOWN/)
        assert.deepEqual(await rig.lines(), [])
        await rig.retry(['duplicate'])
        await rig.assertState({ status: 'completed', starts: 2 })
        assert.deepEqual(rig.starts, [1, 2])
      })
    }

    for (const run of [untilAborted, hang])
      test(`with one attempt waits for an operator after a timeout (${run.name})`, async () => {
        await using rig = await startRig(kind, { run, retry: { maxAttempts: 1 } })
        await rig.time.advance(5_000, 3)
        if (run === hang) await rig.deploy()
        await rig.assertState({ status: 'parked', starts: 1, failures: 1 })
        assert.deepEqual(await rig.lines(), [])
      })

    test('that ignores its timeout is reported, and is not retried while it runs', async () => {
      const first = Promise.withResolvers<void>()
      await using rig = await startRig(kind, {
        run: (_, start) => (start === 1 ? first.promise : undefined),
      })
      await rig.time.advance(5_000, 12)

      await rig.assertState({ status: 'running', starts: 1 })
      const reason = /`timeout`.* is still running.* restart the worker host-1/
      assert.match((await rig.read()).error ?? '', reason)
      assert.match(String(rig.errors), reason)
      first.reject(new Error('too late'))
      await rig.wait(3)
      await rig.assertState({ status: 'completed', starts: 2 })
    })

    test('that outlasts a shutdown is not started again while it runs', async () => {
      const first = Promise.withResolvers<void>()
      await using rig = await startRig(kind, {
        run: (_, start) => (start === 1 ? first.promise : undefined),
      })
      await rig.time.advanceThrough(rig.worker.host.drain())
      await rig.addWorker()
      await rig.time.advance(5_000, 8)

      await rig.assertState({ status: 'running', starts: 1 })
      first.resolve()
      await rig.time.settle()
      await rig.time.notify()
      await rig.assertState({ status: 'completed', starts: 2, failures: 0 })
    })

    test('is parked after six shutdowns in a row, until an operator retries it', async () => {
      await using rig = await startRig(kind, {
        run: (context, start) => (start <= 7 ? untilAborted(context) : undefined),
      })
      for (let count = 0; count < 6; count += 1) await rig.restart()

      await rig.assertState({ status: 'parked', starts: 6 })
      const reason = /interrupted 6 times in a row.* `drain`.* retry it/
      assert.match((await rig.read()).error ?? '', reason)
      assert.equal(String(rig.hookErrors.at(-1)).match(/an attempt has to stop/g)?.length, 1)
      await rig.retry([])
      // The count has started again.
      await rig.restart()
      await rig.assertState({ status: 'completed', starts: 8 })
    })

    test('can return `fail` after its timeout, but a deploy fails nothing', async () => {
      await using rig = await startRig(kind, {
        run: (context) => untilAborted(context).catch(() => context.fail('it may have been sent')),
      })
      await rig.deploy()
      await rig.wait(10)
      await rig.assertState({ status: 'failed', starts: 2, failures: 1 })
    })

    test('keeps its errors in the history while it polls', async () => {
      await using rig = await startRig(kind, {
        run: ({ retryAfter }, start) => (start === 4 ? chargeCard() : retryAfter(1_000)),
      })
      await rig.wait(14)
      const attempts = (await rig.read()).history.map(({ attempt }) => attempt)
      assert.deepEqual(attempts, [1, 2, 3, 4, 5, 6, 7, 8, 9, rig.starts.length])
    })

    test('with one attempt starts again if its own code asks for that', async () => {
      await using rig = await startRig(kind, {
        run: ({ retryAfter }, start) => (start === 1 ? retryAfter('1s') : undefined),
        retry: { maxAttempts: 1 },
      })
      await rig.wait(3)
      await rig.assertState({ status: 'completed', starts: 2 })
    })
  })

test('a job that is canceled just before it returns has no database error', async () => {
  const finish = Promise.withResolvers<void>()
  await using rig = await startRig('job', { run: () => finish.promise })
  await rig.db.query('update hf.job set is_canceled = true')
  finish.resolve()
  await rig.wait(1)

  const { status, error, history } = await rig.read()
  assert.equal(status, 'canceled')
  assert.match(error ?? '', /^HF_JOB_INTERRUPTED: .* was canceled/)
  assert.deepEqual([history[0]?.message, history[0]?.stack], [error, undefined])
})

for (const run of [chargeCard, hang])
  test(`a job with one attempt is parked if \`complete\` fails (${run.name}), and no broad retry repeats it`, async () => {
    await using rig = await startRig('complete', { run, retry: { maxAttempts: 1 } })
    await rig.time.advance(5_000, 3)
    await rig.retry(['handled', 'canceled'])
    await rig.assertState({ status: 'parked', starts: 1, failures: 1 })
    assert.deepEqual([await rig.lines(), rig.errors.length], [[], 1])
  })

test('a job that times out just before a shutdown is retried only once its process has ended', async () => {
  await using rig = await startRig('job', { run: hang })
  await rig.wait(10)
  const { host, process } = rig.worker
  void host.drain()
  await rig.addWorker()
  await rig.time.advance(3_000, 10)
  await rig.assertState({ status: 'running', starts: 1, failures: 1 })
  process.isFrozen = true
  await rig.time.advance(5_000, 2)
  await rig.wait(6)
  assert.deepEqual(rig.starts, [1, 2])
})

test('`onFailed` waits for a function that has outlasted its last timeout and a shutdown', async () => {
  const last = Promise.withResolvers<void>()
  await using rig = await startRig('job', {
    run: (_, start) => (start === 1 ? chargeCard() : last.promise),
    retry: { maxAttempts: 2 },
  })
  await rig.wait(13)
  await rig.restart()
  await rig.time.advance(5_000, 4)
  assert.deepEqual(await rig.lines(), [])

  last.resolve()
  await rig.time.settle()
  await rig.time.notify()
  await rig.assertState({ status: 'failed', starts: 2, failures: 2 })
  assert.deepEqual(await rig.lines(), ['gave up'])
})
