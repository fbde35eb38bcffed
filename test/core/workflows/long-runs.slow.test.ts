/**
 * Plans runs with many steps: what a late step costs, how a loop adopts a change, and what happens at the limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LayeredMap } from '../../../src/core/workflows/layered-map.ts'
import { Replay } from '../../../src/core/workflows/replay.ts'
import { byLevel } from '../../support/level.ts'
import { setLimits } from './limits.ts'
import { begin, type PlannedRun, type Run } from './planner-rig.ts'
import type { Steps } from './rig.ts'

const nothing = (): void => {}

/** What a turn of a loop can do. */
const PARTS = {
  step: (w, name) => w.step(name, nothing),
  single: (w, name) => w.step(name, nothing, { retry: { maxAttempts: 1 } }),
  transaction: (w, name) => w.transaction(name, nothing, { compensate: nothing }),
  parallel: (w, name) => Promise.all([w.step(`${name}a`, nothing), w.step(`${name}b`, nothing)]),
  sleep: (w, name) => w.sleep(name, '1s'),
  event: (w, name) => w.wait(name, 'approved', { timeout: '1h', match: () => true }),
  timeout: (w, name) => w.wait(name, 'rejected', { timeout: '1s' }),
} satisfies Record<string, (w: Steps, name: string) => Promise<unknown>>

type Part = keyof typeof PARTS

// `Object.keys` loses the type of the keys.
const ALL_PARTS = Object.keys(PARTS) as Part[]

/** The changes that a release of the loop has. */
interface Release {
  readonly moderates?: 'guarded' | 'always' | undefined
  readonly asks?: boolean
}

function loop(parts: readonly Part[], { moderates, asks }: Release = {}): Run {
  return async (w) => {
    for (let turn = 0; ; turn += 1) {
      if (asks && w.isNearLimit()) return w.again({ id: 't1' })
      for (const [index, part] of parts.entries()) await PARTS[part](w, `${part}:${turn}.${index}`)
      if (moderates === 'always' || (moderates && w.since(`moderate:${turn}`)))
        await w.step(`moderate:${turn}`, nothing)
      await w.step(`reply:${turn}`, nothing)
    }
  }
}

/** Plans some rounds, unless the run stops earlier, and returns the actions that have ended. */
async function advance(run: PlannedRun, rounds: number): Promise<string[]> {
  const ended: string[] = []
  for (let round = 0; round < rounds && !['park', 'again'].includes(run.next.kind); round += 1) {
    if (run.journal.header.steps?.[0]?.startsWith('event')) run.receive('approved', 'ann')
    else if (run.next.kind === 'suspend') run.nowMs = run.wakeAtMs
    ended.push(...run.actions)
    await run.end(...run.pending.map(() => 'ok' as const))
  }
  return ended
}

const ENDLESS = { deadline: undefined }

test('steps-read-only-active-entries: no kind of step reads all entries or requests', async (t) => {
  const replays = t.mock.method(Replay, 'of')
  const run = await begin(loop(ALL_PARTS, { moderates: 'guarded', asks: true }), ENDLESS)
  const { requests, decisions } = (await replays.mock.calls[0]?.result) ?? assert.fail()
  const scans = [
    t.mock.method(LayeredMap.prototype, 'values'),
    ...[requests, decisions].flatMap((map: Map<string, unknown>) =>
      (['keys', 'values', Symbol.iterator] as const).map((name) => t.mock.method(map, name)),
    ),
  ]

  await advance(run, 300)

  assert.ok(run.journal.size > 300, run.parkedReason)
  assert.equal(replays.mock.callCount(), 1)
  assert.equal(Math.max(...scans.map(({ mock }) => mock.callCount())), 0)
  assert.ok(run.journal.active.length <= 2)
})

test('a cycle parks at its limit of steps', async (t) => {
  const steps = byLevel({ push: 20, full: 20_000 })
  setLimits(t, byLevel({ push: { steps }, full: {} }))
  const run = await begin(async (w) => {
    for (let n = 0; n <= steps; n += 1) await w.sleep(`s:${n}`, new Date(0))
  })

  assert.match(run.parkedReason, RegExp(`Step 's:${steps}' exceeds the limit of ${steps} steps`))
})

const withThreeSteps =
  (isFixed: boolean): Run =>
  async (w) => {
    for (let turn = 0; ; turn += 1) {
      if (isFixed && turn >= 8 && w.since(`again:${turn}`)) return w.again({ id: 't1' })
      for (const part of 'abc') await w.step(`${part}:${turn}`, nothing)
    }
  }

test('full-runs-can-be-rescued: `again` behind a `since` for each turn ends a full cycle', async (t) => {
  setLimits(t, { steps: 40 })
  const run = await begin(withThreeSteps(false))
  await advance(run, 50)
  assert.match(run.parkedReason, /Step 'b:13' exceeds/)

  await run.deploy(withThreeSteps(true))

  assert.deepEqual([await advance(run, 9), run.next.kind], [['b:13', 'c:13'], 'again'])
})

const summarizing: Run = async (w) => {
  for (let turn = 0; !w.isNearLimit(); turn += 1) await w.step(`turn:${turn}`, nothing)
  await w.step('summarize', nothing)
  if (w.isNearLimit()) await w.again({ id: 't1' })
}

test('near-limit-is-recorded: a release with other limits replays the same answers', async (t) => {
  setLimits(t, { steps: 100 })
  const run = await begin(summarizing)
  await advance(run, 7)

  setLimits(t, { steps: 8 })
  assert.deepEqual(await run.claim(), ['turn:7'])
  assert.deepEqual(await run.end('ok'), ['summarize'])
  setLimits(t, { steps: 100 })
  assert.deepEqual(await run.claim(), ['summarize'])
  await run.end('ok')

  assert.equal(run.next.kind, 'again')
})

test('a `since` for each turn can be added after a long loop has taken the step without it', async () => {
  const run = await begin(loop([], { moderates: 'always' }))
  await advance(run, 301)

  assert.deepEqual(await run.deploy(loop([], { moderates: 'guarded' })), ['reply:150'])
})

test('a release can add a compensation to a step whose failure the function has caught', async () => {
  const release =
    (options: object): Run =>
    async (w) => {
      await w.step('try', nothing, { retry: { maxAttempts: 2 }, ...options }).catch(nothing)
      await w.wait('w', 'approved', { timeout: '1h' })
    }
  const run = await begin(release({}))
  await run.completeWith('failed')
  await run.completeWith('failed')

  assert.deepEqual(await run.deploy(release({ compensate: nothing })), ['undo try'])
})

const history = fc.record({
  // A crash parks a single attempt.
  parts: fc.array(fc.constantFrom(...ALL_PARTS.filter((part) => part !== 'single')), {
    maxLength: 2,
  }),
  phases: fc.array(
    fc.record({
      rounds: fc.integer({ min: 0, max: 40 }),
      change: fc.constantFrom('crash', 'moderate', 'ask', 'raise the limit'),
    }),
    { maxLength: 5 },
  ),
})

test('generated loops take each step once, adopt changes in future turns, and end their cycles', async (t) => {
  const property = fc.asyncProperty(history, async ({ parts, phases }) => {
    let steps = 48
    setLimits(t, { steps })
    let release: Release = {}
    const run = await begin(loop(parts), ENDLESS)
    const ended: string[] = []
    let repliesBefore = Infinity
    for (const { rounds, change } of [...phases, { rounds: 0, change: 'ask' }]) {
      ended.push(...(await advance(run, rounds)))
      if (run.next.kind === 'again') break
      assert.match(run.parkedReason, /^$|exceeds the limit/)
      if (change === 'raise the limit') setLimits(t, { steps: (steps += 16) })
      if (change === 'ask') release = { ...release, asks: true }
      if (change === 'moderate') {
        release = { ...release, moderates: 'guarded' }
        const replies = ended.filter((name) => name.startsWith('reply'))
        repliesBefore = Math.min(repliesBefore, replies.length)
      }
      await run.deploy(loop(parts, release), ENDLESS)
    }
    ended.push(...(await advance(run, 1_000)))

    assert.equal(run.next.kind, 'again', run.parkedReason)
    assert.equal(new Set(ended).size, ended.length)
    // The turn that was in progress may have passed the line already.
    for (let turn = 0; ended.includes(`reply:${turn}`); turn += 1)
      if (turn !== repliesBefore)
        assert.equal(ended.includes(`moderate:${turn}`), turn > repliesBefore)
  })
  await fc.assert(property, { seed: 1, numRuns: byLevel({ push: 25, full: 1_000 }) })
})
