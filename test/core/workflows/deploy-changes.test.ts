/**
 * Tests which changes to a workflow's function a run can continue on. `releases.pg.test.ts` tests the deploys themselves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { NEW_TASK } from '../../../src/core/workflows/states.ts'
import { writeEntry } from '../../../src/core/workflows/stored-journal.ts'
import { isFull } from '../../support/level.ts'
import { begin, type PlannedRun, type Run } from './planner-rig.ts'
import { rooms, undoable } from './rig.ts'

const nothing = (): void => {}

/**
 * Returns a function with the steps in a text such as `a +b c`. Each is a transaction with a compensation, unless a
 * suffix makes it a pivot (`!`), a `step` (`~`), a call (`@`) or removes the compensation (`.`). `+` adds it with
 * `since`, and `-` removes it with `since`. `w` is a wait.
 */
function parse(text: string): Run {
  return async (w) => {
    for (const word of text.split(' ')) {
      const name = word.replaceAll(/\W/g, '')
      if (/^[+-]/.test(word) && w.since(name) === word.startsWith('-')) continue
      if (name === 'w') await w.wait(name, 'approved', { timeout: '1h' })
      else if (word.endsWith('@')) await w.call(name, rooms.reserve, { item: name }, undoable)
      else if (word.endsWith('!')) await w.transaction(name, nothing, { pivot: true })
      else if (word.endsWith('.')) await w.transaction(name, nothing)
      else
        await w[word.endsWith('~') ? 'step' : 'transaction'](name, nothing, { compensate: nothing })
    }
  }
}

async function beginWaiting(steps: Run): Promise<PlannedRun> {
  const run = await begin(steps)
  await run.succeed()
  run.receive('approved', 'ann')
  return run
}

for (const [change, before, after, expected] of [
  ['adds, renames and swaps steps ahead', 'a w b c d', 'a w x c b e', 'x c b e'],
  ['adds a step behind', 'a w b', 'a x w b', /has the step 'w', but the function asks for 'x'/],
  ['adds a step behind with `since`', 'a w b', 'a +x w +y b', 'y b'],
  ['removes a step behind', 'a b w', 'a w', /has the step 'b'/],
  ['removes a step behind with `since`', 'a b w c d', 'a -b w -c d', 'd'],
  ['renames a step behind', 'a w', 'x w', /has the step 'a', but the function asks for 'x'/],
  ['ends before the step in progress', 'a w', 'a', /has the step 'w', but the function ends/],
  ['changes the kind of a step', 'a w', 'a~ w', /was a `transaction`, and is now a `step`/],
  ['turns a call into a step', 'a@ w', 'a~ w', /was a `call hotel.reserve`/],
  ['drops a compensation', 'a w', 'a. w', /has lost or changed its `compensate`/],
  ['drops a compensation after the pivot', 'a p! w b', 'a. p! w b', 'b'],
  ['adds a compensation', 'a. w b', 'a w b', 'b'],
  ['makes a step behind the pivot', 'a w', 'a! w', /has changed whether it is the pivot/],
  ['keeps an added step', 'a +x w b', 'a +x w b', 'b'],
  ['keeps a step removed', 'a -x w b', 'a -x w b', 'b'],
  ['rolls back a step that was added with `since`', 'a +x w', 'a w', /has the step 'x'/],
  ['removes the `since` of an added step', 'a +x w b', 'a x w b', 'b'],
  ['removes the `since` of a removed step', 'a -x w b', 'a w b', 'b'],
  ['guards six adjacent removals afterward', 'w z', '-a -b -c -d -e -f w z', 'z'],
  [
    'adds an unguarded step among many conditions',
    'w',
    '+a -b +c -d +e -f +g -h +i x w',
    /has the step 'w'/,
  ],
] as const) {
  test(`a release that ${change} ${typeof expected === 'string' ? 'continues' : 'parks'} a run`, async () => {
    const run = await beginWaiting(parse(before))
    const stored = run.journal.entries.map((each) => writeEntry(each, undefined))

    await run.deploy(parse(after))

    if (typeof expected === 'string') {
      assert.deepEqual([(await run.succeed()).join(' '), run.isFinished], [expected, true])
      return
    }
    assert.match(run.parkedReason, expected)
    run.cancelReason = 'canceled'
    assert.deepEqual([await run.claim(), run.failure], [[], undefined])
    assert.deepEqual(
      run.journal.entries.map((each) => writeEntry(each, undefined)),
      stored,
    )
  })
}

/** How a release has an optional step: not at all, always, added with `since`, or removed with `since`. */
const FORMS = ['without', 'with', 'added', 'removed'] as const

/** Returns a loop with the optional steps `x` and `y`. Where `x` is missing, it has been moved behind the payment. */
function looping(forms: Readonly<Record<'x' | 'y', (typeof FORMS)[number]>>): Run {
  return async (w) => {
    const has = (name: 'x' | 'y', form = forms[name]): boolean =>
      form.startsWith('with') ? form === 'with' : w.since(`${form} ${name}`) === (form === 'added')
    for (const round of [1, 2]) {
      if (has('x')) await w.transaction(`x:${round}`, nothing)
      if (has('y')) await w.transaction(`y:${round}`, nothing)
      await w.transaction(`pay:${round}`, nothing)
      if (!has('x')) await w.transaction(`late-x:${round}`, nothing)
    }
  }
}

test('after any two releases, one with `since` finishes the run, and neither repeats nor skips a step', async () => {
  const releases = FORMS.flatMap((x) => FORMS.map((y) => ({ x, y })))
  const repairs = releases.filter(({ x, y }) => !`${x}${y}`.includes('with'))
  const histories = releases.flatMap((first) =>
    releases.flatMap((second) => repairs.map((repair) => ({ first, second, repair }))),
  )
  let parked = 0
  const chosen = histories.filter((_, index) => isFull || index % 13 === 0)
  for (const { first, second, repair } of chosen)
    for (const count of [0, 1, 3]) {
      const run = await begin(looping(first))
      const performed: string[] = []
      const advance = async (steps: number): Promise<void> => {
        for (let done = 0; done < steps && run.actions.length > 0; done += 1) {
          performed.push(...run.actions)
          await run.end('ok')
        }
      }
      await advance(count)
      await run.deploy(looping(second))
      if (run.parkedReason !== '') parked += 1
      await advance(2)
      await run.deploy(looping(repair))
      await advance(6)

      const history = JSON.stringify({ first, count, second, repair, performed })
      assert.ok(run.isFinished, history)
      assert.match(
        performed
          .map((name) => name.replace('late-', ''))
          .toSorted()
          .join(' '),
        /^pay:1 pay:2 x:1 x:2( y:1 y:2)?$/,
        history,
      )
    }
  assert.ok(parked > 0)
})

const notifying =
  (nameOf: (w: Parameters<Run>[0]) => string): Run =>
  async (w) => {
    const name = nameOf(w)
    await w.transaction('pay', nothing, { pivot: true })
    try {
      await w.call('ship', rooms.reserve, { item: 'a' }, { compensate: false })
    } finally {
      await w.step(name, nothing)
    }
  }

test('a run that is taken back to a failed step does not repeat a later one under its other name', async () => {
  const run = await begin(notifying(() => 'mail'))
  for (const outcome of ['ok', 'refused', 'ok'] as const) await run.end(outcome)
  const ship = run.journal.get('ship') ?? assert.fail()
  run.journal.set({ ...ship, step: NEW_TASK })

  await run.deploy(notifying((w) => (w.since('rename') ? 'mail' : 'fax')))

  assert.deepEqual([await run.succeed(), run.isFinished], [['ship'], true])
})

test('a release that swaps steps behind a run sends nothing for it', async () => {
  const run = await beginWaiting(parse('a b w'))

  assert.deepEqual(await run.deploy(parse('b a w')), [])
  assert.match(run.parkedReason, /has the step 'a', but the function asks for 'b'/)
})

test('a step that `since` has removed is still compensated for a run that took it', async () => {
  const run = await beginWaiting(parse('a b w'))
  run.cancelReason = 'canceled'
  await run.deploy(parse('a -b +x w'))

  assert.deepEqual(await run.succeed(), ['undo b', 'undo a'])
})

const choosing =
  (room: string, result?: z.ZodType<Record<string, unknown>, Record<string, unknown>>): Run =>
  async (w) => {
    const found = await w.step('find', (): Record<string, unknown> => ({}), result && { result })
    if (found['room'] === room) await w.transaction('upgrade', nothing)
    await w.wait('w', 'approved', { timeout: '1h' })
  }

test('a release whose condition decides differently parks a run', async () => {
  const run = await beginWaiting(choosing('r1'))
  await run.deploy(choosing('r2'))

  assert.match(run.parkedReason, /has the step 'upgrade'/)
})

test('a release parks a run whose stored result does not match its `result`', async () => {
  const run = await beginWaiting(choosing('r1'))

  await run.deploy(choosing('r1', z.object({ roomId: z.string() })))
  assert.match(run.parkedReason, /Step 'find': its stored result does not match `result`: .*roomId/)
  await run.deploy(choosing('r1', z.object({ room: z.string() })))
  assert.ok(run.isFinished)
})
