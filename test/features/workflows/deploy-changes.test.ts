/**
 * Tests which changes to a workflow's function a run can continue on. `releases.test.ts` tests the deploys themselves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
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
  ['rolls back a step that was added with `since`', 'a +x w', 'a w', /has the step 'since x'/],
] as const) {
  test(`a release that ${change} ${typeof expected === 'string' ? 'continues' : 'parks'} a run`, async () => {
    const run = await beginWaiting(parse(before))
    const stored = JSON.stringify(run.journal.entries)

    await run.deploy(parse(after))

    if (typeof expected === 'string') {
      assert.deepEqual([(await run.succeed()).join(' '), run.isFinished], [expected, true])
      return
    }
    assert.match(run.parkedReason, expected)
    run.cancelReason = 'canceled'
    assert.deepEqual([await run.claim(), run.failure], [[], undefined])
    assert.equal(JSON.stringify(run.journal.entries), stored)
  })
}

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
