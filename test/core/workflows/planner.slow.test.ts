/**
 * Tests what a run does next, for outcomes and times that the test chooses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { effectsOf } from '../../../src/core/operate/workflows/step-effects.ts'
import { begin, declare, HOUR_MS, type Outcome, PlannedRun, type Run } from './planner-rig.ts'
import { rooms, type Steps, undoable } from './rig.ts'

const item = { item: 'a' }
const nothing = (): void => {}
const reserve = (w: Steps, name: string) => w.call(name, rooms.reserve, item, undoable)
const pivot = (w: Steps, name = 'pivot') => w.call(name, rooms.charge, item, { pivot: true })
const after = (w: Steps) => w.call('after', rooms.confirm, item, { compensate: false })
const charge = (w: Steps, name = 'c') =>
  w.call(name, rooms.charge, item, {
    compensate: { call: rooms.refund, input: ({ output }) => ({ item: output.receipt }) },
  })
const review = (w: Steps, name = 'w') => w.wait(name, 'approved', { timeout: '1h' })

const twoAndPivot: Run = async (w) => {
  await reserve(w, 'a')
  await reserve(w, 'b')
  await pivot(w)
  await after(w)
}

async function beginAtPivot(options?: object): Promise<PlannedRun> {
  const run = await begin(twoAndPivot, options)
  await run.completeWith('ok')
  assert.deepEqual(await run.completeWith('ok'), ['pivot'])
  return run
}

test('calls-are-recorded-before-sending: a call is recorded with its input and its compensation before it is sent', async () => {
  const { journal } = await begin(twoAndPivot)
  const { step, compensation } = journal.get('a') ?? {}

  assert.deepEqual(
    [step?.input, compensation, step?.state],
    ['{"item":"a"}', 'hotel.release', 'running'],
  )
})

test('calls-are-recorded-before-sending: every attempt repeats the stored input, unless none can have had an effect', async () => {
  for (const [outcome, expected] of [
    ['unknown', 'a'],
    ['pending', 'a'],
    ['failed', 'corrected'],
  ] as const) {
    const run = await begin((w) => reserve(w, 'a'))
    await run.end(outcome)
    run.nowMs = HOUR_MS
    await run.deploy((w) => w.call('a', rooms.reserve, { item: 'corrected' }, undoable))

    assert.equal(run.pending[0]?.entry.step.input, JSON.stringify({ item: expected }))
  }
})

test('effects-are-compensated-in-reverse: steps are compensated in reverse order', async () => {
  const run = await beginAtPivot()
  await run.completeWith('refused')

  assert.deepEqual(await run.succeed(), ['undo b', 'undo a'])
  assert.ok(run.isFinished)
})

test('effects-are-compensated-in-reverse: the order of compensation follows the effects, not when each step was reached', async () => {
  const run = await begin((w) => Promise.all([reserve(w, 'late'), reserve(w, 'early')]))
  await run.completeWith('failed', 'ok')
  run.cancelReason = 'canceled'
  await run.completeWith('ok')

  assert.deepEqual(await run.succeed(), ['undo late', 'undo early'])
})

test('effects-are-compensated-in-reverse: a crash during compensation repeats only the interrupted compensation', async () => {
  const run = await beginAtPivot()
  await run.completeWith('refused')

  assert.deepEqual(await run.claim(), ['undo b'])
  assert.deepEqual(await run.completeWith('ok'), ['undo a'])
  assert.deepEqual(await run.claim(), ['undo a'])
})

test('effects-are-compensated-in-reverse: a call with an unknown outcome is compensated', async () => {
  const run = await begin(twoAndPivot, { retry: { maxAttempts: 2 } })
  for (const outcome of ['ok', 'unknown', 'failed'] as const) await run.completeWith(outcome)

  assert.deepEqual(await run.succeed(), ['undo b', 'undo a'])
  assert.deepEqual([run.failure?.reason, run.failure?.step], ['failed', 'b'])
})

test('effects-are-compensated-in-reverse: one refusal compensates the parallel calls, once none is in flight', async () => {
  const run = await begin((w) => Promise.all(['a', 'b', 'c'].map((name) => reserve(w, name))))
  assert.deepEqual(await run.completeWith('ok', 'refused', 'pending'), ['c'])
  await run.completeWith('unknown')

  assert.deepEqual(await run.succeed(), ['undo c', 'undo b', 'undo a'])
})

test('effects-are-compensated-in-reverse: a step is compensated if it has started, and a transaction only if it has committed', async () => {
  for (const [kind, expected] of [
    ['step', ['undo a']],
    ['transaction', []],
  ] as const) {
    const run = await begin((w) => w[kind]('a', nothing, { compensate: nothing }))
    run.cancelReason = 'canceled'

    assert.deepEqual(await run.claim(), expected)
  }
})

test('business-errors-are-compensated-too: a refused call is compensated, but not one that had no effect', async () => {
  for (const [first, second, expected] of [
    ['failed', 'refused', ['undo b', 'undo a']],
    ['unknown', 'refused', ['undo b', 'undo a']],
    ['failed', 'failed', ['undo a']],
  ] as const) {
    const run = await begin(twoAndPivot, { retry: { maxAttempts: 2 } })
    for (const outcome of ['ok', first, second] as const) await run.completeWith(outcome)

    assert.deepEqual(await run.succeed(), expected)
  }
})

test('business-errors-are-compensated-too: the compensation of a caught refusal is retried before the next step, and not repeated', async () => {
  const run = await begin((w) => reserve(w, 'a').catch(() => pivot(w)))

  assert.deepEqual(await run.completeWith('refused'), ['undo a'])
  assert.deepEqual(await run.claim(), ['undo a'])
  assert.deepEqual(await run.completeWith('unknown'), ['undo a'])
  assert.deepEqual(await run.completeWith('ok'), ['pivot'])
  assert.deepEqual(await run.completeWith('refused'), [])
  assert.ok(run.isFinished)
})

test('business-errors-are-compensated-too: a caught refusal is compensated even if the run then returns or is canceled', async () => {
  for (const cancelReason of [null, 'canceled']) {
    const run = await begin((w) => reserve(w, 'a').catch(nothing))
    run.cancelReason = cancelReason
    await run.completeWith('refused')

    assert.deepEqual([await run.succeed(), run.isFinished], [['undo a'], true])
  }
})

test('a separate compensation waits until the outcome of its call is known', async () => {
  for (const [outcome, expected] of [
    ['ok', ['undo c']],
    ['refused', []],
  ] as const) {
    const run = await begin((w) => charge(w))
    run.cancelReason = 'canceled'

    assert.deepEqual(await run.completeWith('unknown'), ['c'])
    assert.deepEqual(await run.completeWith('failed'), ['c'])
    assert.deepEqual(await run.completeWith(outcome), expected)
  }
})

test('mistakes-park-the-run: a function that throws parks the run, and corrected code continues without repeating a step', async () => {
  const run = await begin((w) => charge(w).then(() => assert.fail('a bug')))
  await run.completeWith('ok')

  assert.deepEqual([await run.claim(100 * HOUR_MS), run.failure], [[], undefined])
  assert.match(run.parkedReason, /The function threw .*a bug/)
  assert.deepEqual(await run.deploy(async (w) => (await charge(w)).receipt), [])
  assert.equal(run.result, 'c1')
})

test('mistakes-park-the-run: a cancellation compensates a run whose function throws', async () => {
  const run = await begin((w) => charge(w).then(() => assert.fail('a bug')))
  await run.completeWith('ok')
  run.cancelReason = 'canceled'

  assert.deepEqual(await run.claim(), ['undo c'])
  assert.equal(run.pending[0]?.entry.undo?.input, '{"item":"c1"}')
})

test('possible-pivot-prevents-compensation: an unknown pivot is repeated after a timeout and a cancellation', async () => {
  for (const [outcome, expected] of [
    ['ok', ['after']],
    ['refused', ['undo b', 'undo a']],
  ] as const) {
    const run = await beginAtPivot({ retry: { maxAttempts: 1 } })
    await run.completeWith('unknown')
    run.cancelReason = 'canceled'
    run.nowMs = 25 * HOUR_MS

    assert.deepEqual(await run.completeWith('failed'), ['pivot'])
    await run.completeWith(outcome)
    assert.deepEqual(await run.succeed(), expected)
  }
})

test('possible-pivot-prevents-compensation: a pivot that had no effect can still be canceled', async () => {
  const run = await beginAtPivot()
  run.cancelReason = 'canceled'

  assert.deepEqual(await run.completeWith('failed'), ['undo b'])
})

test('possible-pivot-prevents-compensation: a step that is the pivot is repeated after a cancellation, and then needs an operator', async () => {
  const run = await begin(
    (w) => reserve(w, 'a').then(() => w.step('pivot', nothing, { pivot: true })),
    { retry: { maxAttempts: 2 } },
  )
  await run.completeWith('ok')
  run.cancelReason = 'canceled'

  assert.deepEqual(await run.completeWith('unknown'), ['pivot'])
  assert.deepEqual([await run.completeWith('unknown'), run.failure], [[], undefined])
  assert.match(run.parkedReason, /'pivot' needs an operator/)
})

test('possible-pivot-prevents-compensation: a transaction that is the pivot commits the run only if it succeeds', async () => {
  for (const [outcome, expected] of [
    ['ok', ['after']],
    ['failed', ['undo a']],
  ] as const) {
    const run = await begin(async (w) => {
      await reserve(w, 'a')
      await w.transaction('pivot', nothing, { pivot: true })
      await after(w)
    })
    await run.completeWith('ok')
    await run.completeWith(outcome)
    run.cancelReason = 'canceled'

    assert.deepEqual(await run.claim(), expected)
  }
})

test('possible-pivot-prevents-compensation: the pivot waits for parallel steps, and holds up a step that follows a timer', async () => {
  const run = await begin((w) =>
    Promise.all([pivot(w), reserve(w, 'a'), w.sleep('rest', '1h').then(() => after(w))]),
  )

  assert.deepEqual(run.actions, ['a'])
  assert.deepEqual(await run.completeWith('ok'), ['pivot'])
  assert.deepEqual(await run.claim(2 * HOUR_MS), ['pivot'])
  assert.deepEqual(await run.completeWith('ok'), ['after'])
})

test('possible-pivot-prevents-compensation: a business error after the pivot needs an operator', async () => {
  const run = await beginAtPivot()
  await run.completeWith('ok')
  await run.completeWith('refused')

  assert.deepEqual(await run.claim(100 * HOUR_MS), [])
  assert.match(run.parkedReason, /'after' needs an operator: .* refused: full/)
  assert.equal(run.failure, undefined)
})

test('possible-pivot-prevents-compensation: a call after the pivot is retried beyond maxAttempts, unless the function catches its failure', async () => {
  const retry = { maxAttempts: 1 }
  const uncaught = await begin((w) => pivot(w).then(() => after(w)), { retry })
  const caught = await begin((w) => pivot(w).then(() => after(w).catch(() => 'caught')), { retry })
  for (const run of [uncaught, caught]) await run.completeWith('ok')

  assert.deepEqual(await uncaught.completeWith('failed'), ['after'])
  assert.deepEqual([await caught.completeWith('failed'), caught.result], [[], 'caught'])
})

test('possible-pivot-prevents-compensation: an abort after the pivot parks the run', async () => {
  const run = await begin((w) =>
    reserve(w, 'a')
      .then(() => pivot(w))
      .then(() => w.abort('late')),
  )

  assert.deepEqual([await run.succeed(), run.failure], [['a', 'pivot'], undefined])
  assert.match(run.parkedReason, /after the pivot, so nothing can be undone/)
})

test('possible-pivot-prevents-compensation: a step that a release adds beside an unknown pivot waits for its outcome', async () => {
  const run = await begin((w) => pivot(w))

  assert.deepEqual(await run.deploy((w) => Promise.all([reserve(w, 'new'), pivot(w)])), ['pivot'])
  assert.deepEqual(await run.completeWith('ok'), ['new'])
})

test('the retry delay doubles from 1 second to maxDelay', async () => {
  const run = await begin(twoAndPivot, { retry: { maxDelay: '5s' } })
  const times: number[] = []
  for (let attempt = 0; attempt < 5; attempt += 1) {
    await run.completeWith('failed')
    times.push(run.nowMs)
  }

  assert.deepEqual(times, [1_000, 3_000, 7_000, 12_000, 17_000])
})

test('a compensation is retried beyond maxAttempts, and after maxDuration needs an operator', async () => {
  const run = await beginAtPivot({ retry: { maxAttempts: 1, maxDelay: '1h' } })
  await run.completeWith('refused')
  while ((await run.completeWith('failed')).length > 0) assert.ok(run.nowMs < 200 * HOUR_MS)

  assert.equal(Math.floor(run.nowMs / HOUR_MS), 7 * 24)
  assert.match(run.parkedReason, /compensation of step 'b' needs an operator: HF_CONNECTION_LOST/)
})

test('no call is repeated once the callee may have forgotten its key', async () => {
  const forward = await beginAtPivot()
  const declared = await begin((w) => reserve(w, 'a'))
  const separate = await begin((w) => charge(w))
  separate.cancelReason = 'canceled'
  assert.deepEqual(await separate.completeWith('ok'), ['undo c'])

  for (const run of [forward, declared, separate]) {
    assert.deepEqual(await run.claim(367 * 24 * HOUR_MS), [])
    assert.match(run.parkedReason, /may no longer retain the idempotency key/)
  }
})

test('a call is not shown as standing once its compensation was interrupted', async () => {
  const run = await begin((w) => reserve(w, 'a').then(() => w.abort('unwanted')))
  assert.deepEqual(await run.completeWith('ok'), ['undo a'])

  assert.deepEqual(await run.claim(367 * 24 * HOUR_MS), [])

  assert.deepEqual(effectsOf(run.journal.get('a') ?? assert.fail()), ['unknown'])
})

test('the retention of a key counts from an interrupted attempt, and not from a later claim', async () => {
  const run = await begin((w) => w.step('pay', nothing), { keyRetention: '2h' })
  const startedAtMs = 2 * HOUR_MS
  const lastClaim = { attempt: 2, startedAtMs, code: 'HF_LEASE_EXPIRED', message: '' } as const

  assert.deepEqual(await run.claim(3 * HOUR_MS, lastClaim), [])
  assert.equal(run.journal.get('pay')?.step.setback?.code, 'HF_OUTCOME_UNKNOWN')
})

test('a sleeping run wakes for its timeout, and is compensated', async () => {
  const run = await begin(
    (w) => reserve(w, 'a').then(() => w.sleep('rest', new Date(48 * HOUR_MS))),
    {
      onCompensated: nothing,
    },
  )
  await run.completeWith('ok')
  assert.equal(run.wakeAtMs, 24 * HOUR_MS)
  await run.claim(24 * HOUR_MS)

  assert.deepEqual(await run.succeed(), ['undo a', '(onCompensated)'])
  assert.equal(run.failure?.reason, 'timeout')
})

test('a sleep does not end early, and keeps its end when the run is woken', async () => {
  const run = await begin((w) => w.sleep('rest', '2h').then(() => after(w)))

  assert.deepEqual(await run.claim(2 * HOUR_MS - 1), [])
  assert.deepEqual(await run.claim(2 * HOUR_MS), ['after'])
})

test('a wait that times out returns undefined', async () => {
  const run = await begin(async (w) => (await review(w)) === undefined)
  await run.claim(HOUR_MS)

  assert.deepEqual([run.result, run.failure], [true, undefined])
})

test("a wait does not take an event that only another wait's `match` selects", async () => {
  const run = await begin(async (w) => {
    const from = (by: string) =>
      w.wait(by, 'approved', { timeout: '1h', match: ({ payload }) => payload.by === by })
    await from('manager')
    await w.transaction('pay', nothing)
    await from('auditor')
  })
  run.receive('approved', 'auditor')
  assert.deepEqual(await run.claim(), [])

  run.receive('approved', 'manager')
  assert.deepEqual(await run.claim(), ['pay'])
  await run.completeWith('ok')
  assert.ok(run.isFinished)
})

test('a race has the same winner in a replay, and its loser is compensated', async () => {
  const run = await begin(async (w) => {
    const winner = await Promise.race(['a', 'b'].map((name) => reserve(w, name).then(() => name)))
    await w.sleep(`after ${winner}`, '1h')
    return winner
  })
  assert.deepEqual(await run.completeWith('pending', 'ok'), ['a'])
  await run.completeWith('ok')
  await run.claim(HOUR_MS)

  assert.deepEqual([await run.succeed(), run.result], [['undo a'], 'b'])
})

test('a step that has lost a race is not retried after the function has returned', async () => {
  const run = await begin((w) => Promise.race([reserve(w, 'a'), reserve(w, 'b')]))

  assert.deepEqual(await run.end('pending', 'ok'), ['a'])
  assert.deepEqual(await run.end('failed'), [])
  assert.ok(run.isFinished)
})

test("an event after a wait's timeout stays for the next wait, however late the worker is", async () => {
  const run = await begin(async (w) => [await review(w), (await review(w, 'next'))?.type])
  run.receive('approved', 'late', HOUR_MS + 1)
  await run.claim(2 * HOUR_MS)

  assert.deepEqual(run.result, [{ '~undefined': true }, 'approved'])
})

test('a release that has renamed an event parks a run that holds one', async () => {
  const run = await begin((w) => w.sleep('pause', '1h'))
  run.receive('approved', 'ada')
  await run.deploy((w) => w.sleep('pause', '1h'), { events: {} })

  assert.match(run.parkedReason, /holds an event 'approved', which is not in `events`/)
})

function withBonus(isNew: boolean): Run {
  return async (w) => {
    const pay = async (): Promise<void> => {
      await reserve(w, 'pay')
      if (isNew && w.since('bonus')) await reserve(w, 'bonus')
    }
    await Promise.all([pay(), review(w)])
  }
}

test('`since` is false at the end of a branch that an older release has finished', async () => {
  const [passed, ahead] = [await begin(withBonus(false)), await begin(withBonus(false))]
  await passed.end('ok')
  await ahead.deploy(withBonus(true))

  assert.deepEqual(await passed.deploy(withBonus(true)), [])
  assert.deepEqual(await ahead.end('ok'), ['bonus'])
  assert.deepEqual(await ahead.claim(), ['bonus'])
})

for (const outcome of ['ok', 'refused'] as const)
  test(`a failure that is rethrown after the pivot waits for a retry, which ends as ${outcome}`, async () => {
    const run = await begin(async (w) => {
      await pivot(w)
      try {
        await after(w)
      } catch (error) {
        await w.step('alert', nothing)
        throw error
      }
    })
    await run.end('ok')
    assert.deepEqual(await run.end('refused'), ['alert'])
    await run.end('ok')
    assert.deepEqual(await run.claim(HOUR_MS), [])
    assert.match(run.parkedReason, /Step 'after' needs an operator: 'alert' ran after it failed/)
    const [failing] = run.journal.failing
    assert.ok(failing)
    run.journal.move(failing.entry, { state: 'ready', setback: undefined, effect: 'none' })

    assert.deepEqual(await run.claim(), ['after'])
    assert.deepEqual(await run.end(outcome), [])
    assert.equal(run.next.kind, outcome === 'ok' ? 'finish' : 'park')
  })

test('a longer timeout applies to a run, and outlasts a rollback', async () => {
  const run = await begin(after, { deadline: '1h' })
  await run.deploy(after, { deadline: '3h' })
  await run.deploy(after, { deadline: '1h' })

  assert.deepEqual(await run.claim(2 * HOUR_MS), ['after'])
  await run.claim(3 * HOUR_MS)
  assert.match(run.failure?.message ?? '', /is 10800000 ms/)
})

test('cycles that events have started early do not postpone a later one', async () => {
  const run = new PlannedRun(declare((w) => w.again({ id: 't1' })))
  run.journal.setHeader({ cycle: 1, startedAtMs: 1_000 })
  await run.claim(10)

  assert.deepEqual([run.next.kind, run.wakeAtMs], ['again', 1_010])
})

const mixed = declare(
  async (w) => {
    await w.transaction('open', nothing, { compensate: nothing })
    const [, optional] = await Promise.all([
      reserve(w, 'a').then(() => w.sleep('rest', '1h')),
      Promise.allSettled([reserve(w, 'maybe:0'), charge(w, 'maybe:1')]),
      charge(w, 'c:0').then(() => charge(w, 'c:1')),
      w.step('mail', nothing, { compensate: nothing, keyRetention: '365d' }),
      w.transaction('note', nothing, { compensate: nothing }),
    ])
    const taken = await pivot(w, 'pivot:0').then(
      () => 'pivot:0',
      () => pivot(w, 'pivot:1').then(() => 'pivot:1'),
    )
    await after(w)
    return [
      taken,
      ...optional.flatMap(({ status }, n) => (status === 'fulfilled' ? `maybe:${n}` : [])),
    ]
  },
  { retry: { maxAttempts: 3 } },
)

/** Runs `mixed` with random faults. Returns the steps that may still have an effect at the end. */
async function runWithFaults(run: PlannedRun, random: (below: number) => number) {
  const [effects, closed] = [new Set<string>(), new Set<string>()]
  await run.claim()
  for (let rounds = 0; !run.isFinished; rounds += 1) {
    assert.ok(rounds < 200 && run.parkedReason === '', `the run is stuck: ${run.parkedReason}`)
    if (random(40) === 0) run.cancelReason = 'canceled'
    if (random(60) === 0) run.nowMs += 24 * HOUR_MS
    const isIdle = run.pending.length === 0
    const isCrash = isIdle || random(8) === 0
    const outcomes = run.pending.map(
      ({ entry: { name, kind, isPivot }, isCompensation }): Outcome => {
        const isCommitted = effects.has('pivot:0') || effects.has('pivot:1')
        assert.ok(
          !(isCompensation && isCommitted),
          'possible-pivot-prevents-compensation: the pivot may have taken effect',
        )
        assert.ok(
          isPivot !== true || run.pending.length === 1,
          'possible-pivot-prevents-compensation: the pivot runs alone',
        )
        assert.ok(!closed.has(`${name} ${isCompensation}`), `'${name}' is repeated`)
        let outcome: Outcome =
          (['refused', 'failed', 'unknown', 'unknown', 'pending'] as const)[random(14)] ?? 'ok'
        if (outcome === 'refused' && (isCompensation || name === 'after' || kind !== 'call'))
          outcome = 'ok'
        if (outcome === 'unknown' && kind === 'transaction') outcome = 'failed'
        const mayApply = kind === 'step' || (kind === 'call' && (isCrash || outcome === 'unknown'))
        if (!isCompensation && (mayApply || (!isCrash && outcome === 'ok'))) effects.add(name)
        if (!isCrash && outcome === (isCompensation ? 'ok' : 'refused')) effects.delete(name)
        if (!isCrash && outcome === 'ok')
          closed.add(`${name} false`).add(`${name} ${isCompensation}`)
        return outcome
      },
    )
    await (isCrash ? run.claim(isIdle ? run.wakeAtMs : run.nowMs) : run.completeWith(...outcomes))
  }
  return [...effects].toSorted()
}

test('with random faults, either every step that the function saw succeed is in effect, or none', async () => {
  let seed = 1
  const random = (below: number): number => (seed = (seed * 48_271) % 2_147_483_647) % below
  const endings = new Set<string>()
  for (let runs = 0; runs < 500; runs += 1) {
    const run = new PlannedRun(mixed)
    const effects = await runWithFaults(run, random)
    const all = ['open', 'a', 'c:0', 'c:1', 'mail', 'note', 'after'].concat(run.result as string[])
    assert.deepEqual(effects, run.failure ? [] : all.toSorted())
    endings.add(run.failure?.reason ?? 'completed')
  }

  assert.deepEqual([...endings].toSorted(), [
    'canceled',
    'completed',
    'failed',
    'refused',
    'timeout',
  ])
})
