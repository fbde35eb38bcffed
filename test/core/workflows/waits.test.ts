/**
 * Tests which wait takes an event, without I/O.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { begin, HOUR_MS, type PlannedRun, type Run } from './planner-rig.ts'
import type { Steps } from './rig.ts'

const nothing = (): void => {}
const review = (w: Steps, name: string) => w.wait(name, 'approved', { timeout: '20h' })
const reviewAny = (w: Steps, name: string) =>
  w.wait(name, 'approved', { timeout: '20h', match: () => true })

const payInParts =
  (wait: typeof review): Run =>
  async (w) => {
    for (const part of ['deposit', 'balance']) {
      await wait(w, `approval:${part}`)
      await w.step(`pay:${part}`, nothing)
    }
  }

test('further-waits-need-match: a double click does not approve two payments, and `match` continues the run', async () => {
  const run = await begin(payInParts(review))
  run.receive('approved', 'ann')
  run.receive('approved', 'ann')
  await run.claim()

  assert.deepEqual(await run.succeed(), ['pay:deposit'])
  assert.match(run.parkedReason, /'approval:balance' waits for .* add `match: \(\) => true`/)
  assert.deepEqual(await run.deploy(payInParts(reviewAny)), ['pay:balance'])
})

test('further-waits-need-match: the run is parked before a second event arrives, and can be canceled', async () => {
  const run = await begin(payInParts(review))
  run.receive('approved', 'ann')
  await run.claim()
  await run.succeed()
  assert.match(run.parkedReason, /'approval:balance'/)

  run.cancelReason = 'withdrawn'
  await run.claim()
  assert.deepEqual([run.isFinished, run.failure?.reason], [true, 'canceled'])
})

test('further-waits-need-match: a run that has passed such a wait continues', async () => {
  const run = await begin(payInParts(reviewAny))
  run.receive('approved', 'ann')
  run.receive('approved', 'bob')
  await run.claim()
  await run.end('ok')
  await run.deploy(payInParts(review))

  assert.deepEqual([await run.succeed(), run.isFinished], [['pay:balance'], true])
})

test('further-waits-need-match: a wait that is awaited later takes no second event', async () => {
  const run = await begin(async (w) => {
    const [deposit, balance] = [review(w, 'deposit'), review(w, 'balance')]
    await deposit
    await balance
  })
  run.receive('approved', 'ann')
  run.receive('approved', 'ann')
  await run.claim()

  assert.match(run.parkedReason, /'balance' waits for/)
})

test('further-waits-need-match: a wait that follows a timeout or another type needs none', async () => {
  const run = await begin(async (w) => {
    await w.wait('objection', 'rejected', { timeout: '1h' })
    await w.wait('early', 'approved', { timeout: '1h' })
    return (await review(w, 'late'))?.type
  })
  run.receive('rejected', 'bob')
  await run.claim()
  await run.claim(HOUR_MS)
  run.receive('approved', 'ann')
  await run.claim()

  assert.equal(run.result, 'approved')
})

type Helper = (approval: Promise<unknown>, mail: Promise<unknown>) => Promise<unknown>

const HELPERS: Readonly<Record<string, Helper>> = {
  '`finally`': (approval, mail) => approval.finally(() => mail),
  '`catch`': (approval, mail) => approval.catch(() => mail),
  '`finally`, through another helper': (approval, mail) => {
    const sent = mail.then(nothing)
    return approval.finally(() => sent)
  },
  'its next line': (approval, mail) => approval.then(nothing, nothing).then(() => mail),
}

for (const [where, helper] of Object.entries(HELPERS))
  test(`losers-take-no-new-effects: a wait takes nothing if its helper awaits an open step in ${where}`, async () => {
    const run = await begin(async (w) => {
      const manager = helper(review(w, 'manager'), w.wait('mail', 'rejected', { timeout: '9h' }))
      await Promise.race([manager, w.sleep('patience', '1h')])
      await w.step('escalate', nothing)
      return (await review(w, 'director'))?.type
    })
    await run.claim(HOUR_MS)
    run.receive('approved', 'ann')
    await run.end('pending')
    await run.end('ok')

    assert.equal(run.result, 'approved')
  })

for (const [how, wait] of Object.entries({ without: review, with: reviewAny }))
  for (const isEarly of [true, false])
    test(`one-wait-accepts-each-event: a race by hand ${how} \`match\` parks the run if the event comes ${isEarly ? 'before' : 'during'} the next wait`, async () => {
      const run = await begin(async (w) => {
        const rivals = [wait(w, 'manager'), w.sleep('patience', '1h')]
        await new Promise((resolve) => rivals.forEach((each) => void each.then(resolve)))
        await w.step('escalate', nothing)
        await wait(w, 'director')
      })
      await run.claim(HOUR_MS)
      if (!isEarly) await run.end('ok')
      run.receive('approved', 'ann')
      await run.end('pending')
      await run.end('ok')

      assert.match(run.parkedReason, /'director'/)
    })

test('one-wait-accepts-each-event: parallel waits keep their event until a `match` tells them apart', async () => {
  const run = await begin((w) => Promise.all([review(w, 'ann'), review(w, 'bob')]))
  run.receive('approved', 'bob')
  run.receive('approved', 'ann')
  await run.claim()
  assert.match(run.parkedReason, /Steps 'ann' and 'bob' both accept the same event 'approved'/)

  await run.deploy((w) => {
    const from = (by: string) =>
      w.wait(by, 'approved', { timeout: '20h', match: ({ payload }) => payload.by === by })
    return Promise.all([from('ann'), from('bob')])
  })
  assert.deepEqual([run.isFinished, run.events], [true, []])
})

for (const isRaced of [false, true])
  test(`one-wait-accepts-each-event: a loop takes every event although it ${isRaced ? 'races and ' : ''}joins each wait with a slower step`, async () => {
    const run = await begin(async (w) => {
      for (const n of [1, 2, 3]) {
        const approval = reviewAny(w, `approval:${n}`)
        const first = isRaced ? Promise.race([approval, w.sleep(`limit:${n}`, '1h')]) : approval
        await Promise.all([first, w.sleep(`rest:${n}`, '2h')])
      }
    })
    for (const n of [1, 2, 3]) {
      run.receive('approved', 'ann')
      await run.claim(n * 2 * HOUR_MS)
    }

    assert.deepEqual([run.isFinished, run.events], [true, []])
  })

// The following tests cover unreadable-event-stops-the-run and throwing-match-stops-the-run in `pending-events.ts`.
const waiting =
  (accepts: (by: string) => boolean): Run =>
  async (w) => {
    const event = await w.wait('w', 'approved', {
      timeout: '1h',
      match: ({ payload }) => accepts(payload.by),
    })
    return event?.payload.by ?? 'timed out'
  }

async function beginWith(...senders: readonly unknown[]): Promise<PlannedRun> {
  const run = await begin(waiting((by) => BigInt(by) > 0))
  for (const by of senders) run.receive('approved', by)
  await run.claim(HOUR_MS)
  return run
}

for (const [problem, bad, reason] of [
  ['its schema rejects', null, /holds an event that cannot be read: .*by/],
  ['makes `match` throw', 'bad', /Step 'w': its `match` threw .*SyntaxError/],
] as const) {
  test(`no later event overtakes one that ${problem}, until a release ignores it`, async () => {
    const run = await beginWith(bad, '7')
    assert.match(run.parkedReason, reason)

    const events = { approved: z.object({ by: z.string().catch('bad') }) }
    await run.deploy(
      waiting((by) => by !== 'bad'),
      { events },
    )
    assert.deepEqual([run.result, run.events.length], ['7', 1])
  })

  test(`a run with an event that ${problem} does not time out, and can be canceled`, async () => {
    const run = await beginWith(bad)
    assert.match(run.parkedReason, reason)

    run.cancelReason = 'canceled'
    await run.claim()
    assert.deepEqual([run.isFinished, run.failure?.reason], [true, 'canceled'])
  })
}
