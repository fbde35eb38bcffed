/**
 * Tests promise combinators, steps that are awaited later, and several pivots, without I/O.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StepFailed } from 'holdfast'
import { begin, HOUR_MS, type Run } from './planner-rig.ts'
import { rooms, type Steps, undoable } from './rig.ts'

const item = { item: 'a' }
const nothing = (): void => {}
const reserve = (w: Steps, name: string) => w.call(name, rooms.reserve, item, undoable)
const send = (w: Steps, name: string) => w.call(name, rooms.confirm, item, { compensate: false })
const sendLater = (w: Steps) => w.sleep('rest', '1h').then(() => send(w, 'late'))
const pay = (w: Steps, name: string) => w.step(name, nothing, { pivot: true })
const review = (w: Steps, name: string) => w.wait(name, 'approved', { timeout: '20h' })

type Wrapper = (step: Promise<unknown>) => Promise<unknown>

const inHelper: Wrapper = async (step) => {
  const value = await step
  return value
}

/** The ways in which a step can reach a combinator. */
const WRAPPERS: Readonly<Record<string, Wrapper>> = {
  directly: (step) => step,
  'through `then`': (step) => step.then((value) => value),
  'through `catch`': (step) => step.catch(nothing),
  'through two helpers': (step) => inHelper(inHelper(step)),
  'through another combinator': (step) => inHelper(Promise.allSettled([step])),
}

for (const [how, wrap] of Object.entries(WRAPPERS)) {
  for (const [name, outcome, combine] of [
    ['race', 'ok', (all: unknown[]) => Promise.race(all)],
    ['any', 'ok', (all: unknown[]) => Promise.any(all)],
    ['all', 'refused', (all: unknown[]) => Promise.all(all).catch(nothing)],
  ] as const)
    test(`open-steps-are-finished: a step that loses Promise.${name} ${how} is compensated, and one beside it is finished`, async () => {
      const run = await begin(async (w) => {
        void wrap(reserve(w, 'beside'))
        await combine([send(w, 'first'), wrap(reserve(w, 'loser'))])
      })
      await run.end('unknown', outcome, 'unknown')

      assert.deepEqual(await run.succeed(), ['undo loser', 'beside'])
      assert.deepEqual([run.isFinished, run.failure], [true, undefined])
    })

  for (const isReused of [false, true])
    test(`open-steps-are-finished: a loop that races ${isReused ? 'one wait' : 'new waits'} ${how} misses no event`, async () => {
      const run = await begin(async (w) => {
        const only = isReused ? wrap(review(w, 'review')) : undefined
        for (let n = 0; ; n += 1) {
          if (
            await Promise.race([only ?? wrap(review(w, `review:${n}`)), w.sleep(`rest:${n}`, '1h')])
          )
            return n
          await send(w, `remind:${n}`)
        }
      })
      assert.deepEqual(await run.claim(HOUR_MS), ['remind:0'])
      run.receive('approved', 'ann')
      await run.end('pending')
      await run.end('ok')

      assert.deepEqual([run.result, run.events], [1, []])
    })

  test(`open-steps-are-finished: a pivot that has lost ${how} never starts`, async () => {
    const run = await begin(async (w) => {
      await Promise.any([wrap(pay(w, 'one')), wrap(pay(w, 'two'))])
      await send(w, 'receipt')
    })

    assert.deepEqual([await run.succeed(), run.isFinished], [['one', 'receipt'], true])
  })
}

test('a wait in the background takes its event, although another step has lost a race', async () => {
  const run = await begin(async (w) => {
    let isHeld = false
    void review(w, 'hold').then(() => (isHeld = true))
    await Promise.race([send(w, 'a'), w.sleep('limit', '1h')])
    await send(w, 'b')
    return isHeld
  })
  await run.end('ok')
  run.receive('approved', 'ann')
  await run.end('pending')
  await run.end('ok')

  assert.equal(run.result, true)
})

test('losers-take-no-new-effects: the loser of a race is compensated even if it succeeds before the function ends', async () => {
  const run = await begin((w) =>
    Promise.any([reserve(w, 'a'), reserve(w, 'b')]).then(() => send(w, 'capture')),
  )

  assert.deepEqual(await run.succeed(), ['a', 'b', 'capture', 'undo b'])
})

test("timeout-spares-finished-runs: a loser's compensation is retried after the timeout of a run whose function has returned", async () => {
  const run = await begin((w) => Promise.race([send(w, 'a'), reserve(w, 'b')]))
  await run.end('ok', 'ok')
  run.nowMs = 24 * HOUR_MS
  await run.completeWith('unknown')

  assert.deepEqual(
    [await run.succeed(), run.isFinished, run.failure],
    [['undo b'], true, undefined],
  )
})

test('helpers-finish-after-their-pivot: a failed Promise.all lets a helper that has debited go on to pay', async () => {
  const run = await begin(async (w) => {
    const payOut = async (id: string): Promise<void> => {
      await Promise.all([reserve(w, `debit:${id}`), send(w, `check:${id}`)])
      await pay(w, `pay:${id}`)
      await send(w, `record:${id}`)
    }
    await Promise.all([payOut('a'), send(w, 'other')]).catch(nothing)
  })
  await run.end('ok', 'ok', 'refused')

  assert.deepEqual([await run.succeed(), run.isFinished], [['pay:a', 'record:a'], true])
})

test('paid-loser-blocks-new-pivots: no fallback pays after a helper that has paid has lost a race', async () => {
  const run = await begin(async (w) => {
    await Promise.race([pay(w, 'one').then(() => send(w, 'receipt')), w.sleep('limit', '1h')])
    await send(w, 'notify')
    await pay(w, 'two')
  })
  await run.claim(HOUR_MS)

  assert.deepEqual(await run.succeed(), ['one', 'receipt', 'notify'])
  assert.match(run.parkedReason, /'one' has lost a race, but has passed a pivot/)
})

test('an event can end a loop of payments that it races with', async () => {
  const run = await begin(async (w) => {
    const bill = async (n: number): Promise<void> => {
      await pay(w, `pay:${n}`)
      await w.sleep(`month:${n}`, '1h')
      await bill(n + 1)
    }
    await Promise.race([bill(0), review(w, 'stop')])
  })
  await run.succeed()
  run.receive('approved', 'ann')

  assert.deepEqual([await run.claim(), run.isFinished], [[], true])
})

test('an event that arrives before the end of a step wins their race', async () => {
  const run = await begin((w) =>
    Promise.race([send(w, 'check'), review(w, 'hold').then(() => 'held')]),
  )
  run.receive('approved', 'ann')
  await run.end('ok')

  assert.equal(run.result, 'held')
})

test('a helper that catches every error takes its event once it is awaited again', async () => {
  const run = await begin(async (w) => {
    const [approval, later] = [inHelper(review(w, 'review')).catch(nothing), w.sleep('later', '9h')]
    await Promise.race([approval, w.sleep('remind', '1h')])
    await approval
    await later
  })
  await run.claim(HOUR_MS)
  run.receive('approved', 'ann')
  await run.claim()

  assert.deepEqual(run.events, [])
})

test('an experiment ends although a loop catches its rejection', async () => {
  const run = await begin(async (w) => {
    const stop = inHelper(review(w, 'stop'))
    await Promise.race([inHelper(w.sleep('lost', '9h')), Promise.resolve()])
    for (let n = 0; ; n += 1)
      if (await Promise.race([stop, w.sleep(`rest:${n}`, '1h')]).catch(nothing)) return
  })
  run.receive('approved', 'ann')
  await run.claim()

  assert.ok(run.isFinished)
})

test('parallel steps without losers need one spare replay', async () => {
  let executions = 0
  const run = await begin((w) => {
    executions += 1
    return Promise.all(
      ['a', 'b', 'c', 'd'].map((id) => reserve(w, id).then(() => pay(w, `pay:${id}`))),
    )
  })
  await run.succeed()

  assert.deepEqual([run.isFinished, executions], [true, 2])
})

test('a pivot does not wait for the retries of a step that has lost', async () => {
  const run = await begin((w) =>
    Promise.any([send(w, 'a'), send(w, 'b')]).then(() => pay(w, 'pay')),
  )

  assert.deepEqual(await run.end('failed', 'ok'), ['pay'])
})

test('steps can be awaited later, and both may fail inside one `try`', async () => {
  const run = await begin(
    async (w) => {
      const [a, b] = [send(w, 'a'), send(w, 'b')]
      try {
        return [await a, await b]
      } catch (error) {
        return error instanceof StepFailed && [error.step, error.code]
      }
    },
    { retry: { maxAttempts: 1 } },
  )
  await run.end('pending', 'failed')
  await run.end('failed')

  assert.deepEqual(run.result, ['a', 'HF_CONNECTION_LOST'])
})

test('a failure in `for await` counts as handled', async () => {
  const run = await begin(async (w) => {
    try {
      // oxlint-disable-next-line typescript/await-thenable -- This is the pattern under test.
      for await (const _ of [send(w, 'a'), send(w, 'b')]) nothing()
    } catch {}
  })
  await run.end('refused', 'ok')

  assert.ok(run.isFinished)
})

test('a run can return the results of Promise.allSettled', async () => {
  const run = await begin((w) => Promise.allSettled([send(w, 'a'), send(w, 'b')]), {
    retry: { maxAttempts: 1 },
  })
  await run.end('failed', 'refused')

  assert.partialDeepStrictEqual(run.result, [
    { reason: { code: 'HF_CONNECTION_LOST' } },
    { reason: { code: 'full' } },
  ])
})

for (const [name, program] of Object.entries<Run>({
  'Promise.any': (w) => Promise.any([send(w, 'a'), send(w, 'b')]),
  'a `cause`': (w) =>
    send(w, 'b').catch((cause: unknown) => Promise.reject(new Error('wrapped', { cause }))),
}))
  test(`the failure of a step fails the run through ${name}`, async () => {
    const run = await begin(program)
    await run.end('refused', 'refused')

    assert.deepEqual([run.isFinished, run.failure?.step], [true, 'b'])
  })

test('a failure that nothing awaits parks the run, and `catch` repairs that', async () => {
  const run = await begin(async (w) => void send(w, 'a'))
  await run.end('refused')
  assert.match(run.parkedReason, /Step 'a' has failed, but it is not awaited/)

  await run.deploy(async (w) => void inHelper(inHelper(send(w, 'a'))).catch(nothing))
  assert.ok(run.isFinished)
})

test('a helper that sleeps when the function ends parks the run, unless an error has skipped its `await`', async () => {
  const forgotten = await begin(async (w) => void sendLater(w))
  const skipped = await begin(async (w) => {
    const started = sendLater(w)
    await send(w, 'a').then(() => started, nothing)
  })
  await skipped.end('refused')

  assert.match(forgotten.parkedReason, /a helper that it has not awaited sleeps in step 'rest'/)
  assert.deepEqual(await skipped.claim(HOUR_MS), ['late'])
})

test('possible-pivot-prevents-compensation: the unknown outcome of a second pivot reaches neither a `catch` nor a race', async () => {
  const run = await begin(
    async (w) => {
      await pay(w, 'one')
      await Promise.race([pay(w, 'two'), send(w, 'other'), w.sleep('limit', '1s')]).catch(nothing)
      await send(w, 'refund')
    },
    { retry: { maxAttempts: 2 } },
  )
  assert.deepEqual(await run.end('ok'), ['other', 'two'])
  assert.deepEqual(await run.completeWith('refused', 'unknown'), ['two'])
  await run.end('unknown')

  assert.deepEqual(await run.claim(HOUR_MS), [])
  assert.match(run.parkedReason, /'two' needs an operator/)
})

test('no-resend-after-key-expiry: a pivot is repeated only within its `keyRetention`', async () => {
  const run = await begin((w) => pay(w, 'pay'))
  const longer = await begin((w) => w.step('pay', nothing, { pivot: true, keyRetention: '7d' }))

  assert.deepEqual(await run.claim(23 * HOUR_MS), ['pay'])
  assert.deepEqual(await run.claim(24 * HOUR_MS), [])
  assert.match(run.parkedReason, /may no longer retain the idempotency key/)
  assert.deepEqual(await longer.claim(24 * HOUR_MS), ['pay'])
})

test('open-steps-are-finished: a pivot that has lost never starts, even if its helper would abort the run when it fails', async () => {
  const run = await begin(async (w) => {
    await Promise.race([send(w, 'first'), pay(w, 'pay').catch(() => w.abort('declined'))])
    await w.sleep('rest', '1h')
  })

  assert.deepEqual(await run.end('ok'), [])
  assert.deepEqual([await run.claim(HOUR_MS), run.isFinished], [[], true])
})

test('open-steps-are-finished: a pivot that has lost never starts, even if its helper would then combine a step with a value', async () => {
  const run = await begin(async (w) => {
    const fallback = pay(w, 'two')
      .catch(nothing)
      .then(() => Promise.all([send(w, 'notice'), Promise.resolve('cached')]))
    await Promise.race([send(w, 'one'), fallback])
    await w.sleep('rest', '1h')
  })

  assert.deepEqual(await run.end('ok'), [])
})

test('the combinators are restored after an experiment', async () => {
  const before = Object.getOwnPropertyDescriptors(Promise)
  await Promise.all([1, 2].map(() => begin((w) => Promise.race([send(w, 'a'), Promise.resolve()]))))

  assert.deepEqual(Object.getOwnPropertyDescriptors(Promise), before)
})
