/**
 * Goal: what was passed on the way out is passed on the way back. Method: doors that write down who
 * passes them, with any of them turning round, waiting or broken.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { Arrow, Back, Ending, Next, Out, Outgoing, Stage, Step } from './types.ts'
import { asItIs, walkThrough } from './run-pipeline.ts'

type Fate =
  | 'passes'
  | 'passes later'
  | 'passes, and comes back later'
  | 'passes, and breaks on the way back'
  | 'asks'
  | 'wraps'
  | 'turns'
  | 'turns later'
  | 'asks in vain'
  | 'stumbles, and asks in vain'
  | 'asks, and hears nonsense'
  | 'throws'
  | 'throws later'

const ending: Ending = { kind: 'done', value: 1, degraded: undefined, attempts: 1 }
const bug = new TypeError('a bug in a stage')

// The walk reads the clock of an arrow and nothing else; of a call it reads nothing.
const arrow = { caller: { world: { clock: { monotonicMs: () => 7 } } } } as unknown as Arrow
const call = {} as Outgoing

const outs: Readonly<Partial<Record<Fate, Out>>> = {
  'passes later': async () => undefined,
  turns: () => ending,
  'turns later': async () => ending,
  throws: () => {
    throw bug
  },
  'throws later': async () => {
    throw bug
  },
}

const backs: Readonly<Partial<Record<Fate, Back>>> = {
  'passes, and comes back later': async (_call, came) => came ?? ending,
  'passes, and breaks on the way back': () => {
    throw bug
  },
}

function stageOf(fate: Fate, place: number, seen: string[]): Stage {
  return { name: String(place), why: '', stage: () => stepOf(fate, String(place), seen) }
}

function stepOf(fate: Fate, name: string, seen: string[]): Step {
  if (fate === 'wraps') return { around: wrapping(name, seen) }
  if (fate.includes('asks')) return asking(fate, name, seen)
  return {
    out: (each) => {
      seen.push(`out ${name}`)
      return outs[fate]?.(each)
    },
    back: (each, came, nowMs) => {
      assert.equal(nowMs, 7)
      seen.push(`back ${name}`)
      return backs[fate]?.(each, came, nowMs)
    },
  }
}

function wrapping(name: string, seen: string[]): (next: Next) => Next {
  return (next) => async (each) => {
    seen.push(`out ${name}`)
    return next(each).finally(() => seen.push(`back ${name}`))
  }
}

function asking(fate: Fate, name: string, seen: string[]): Step {
  return {
    ask: () => {
      seen.push(`out ${name}`)
      if (fate.startsWith('stumbles')) throw new Error('not even a promise')
      return fate === 'asks in vain' ? Promise.reject(new Error('no answer')) : Promise.resolve()
    },
    heard: () => {
      if (fate === 'asks, and hears nonsense') throw new Error('nonsense')
      return undefined
    },
    unheard: () => ending,
  }
}

function endsTheWay(fate: Fate): boolean {
  return /^turns|^throws|vain$|nonsense$/.test(fate)
}

const fates = fc.array(
  fc.constantFrom<Fate>(
    'passes',
    'passes later',
    'passes, and comes back later',
    'passes, and breaks on the way back',
    'asks',
    'wraps',
    'turns',
    'turns later',
    'asks in vain',
    'stumbles, and asks in vain',
    'asks, and hears nonsense',
    'throws',
    'throws later',
  ),
  { maxLength: 8 },
)

test('P1, P2: each door that let the call pass is passed again, in the opposite order, and no other', async () => {
  await fc.assert(
    fc.asyncProperty(fates, async (before) => {
      const seen: string[] = []
      const way = [...before, 'turns' as const]
      const stages = way.map((fate, place) => stageOf(fate, place, seen))

      const came = await walkThrough(stages, arrow)(call, asItIs).catch((error: unknown) => error)

      const last = way.findIndex(endsTheWay)
      const passed = way.slice(0, last)
      const back = passed.flatMap((fate, place) => (fate === 'asks' ? [] : [`back ${place}`]))
      const out = Array.from({ length: last + 1 }, (_, place) => `out ${place}`)
      const isBroken =
        way[last]?.startsWith('throws') === true || passed.some((fate) => fate.includes('breaks'))
      assert.deepEqual(seen, [...out, ...back.toReversed()])
      assert.equal(came, isBroken ? bug : ending)
    }),
    { seed: 5, numRuns: 500 },
  )
})

test('P3: who comes back is told the time of the way back, and after a wait the time of its end', async () => {
  let nowMs = 0
  const world = { clock: { monotonicMs: () => (nowMs += 1) } }
  const told: number[] = []
  const noting: Step = { back: (_call, _ending, atMs) => void told.push(atMs) }
  const waiting: Step = { back: async () => ending }
  const steps: readonly Step[] = [noting, noting, waiting, noting, { out: () => ending }]
  const stages = steps.map((step) => ({ name: '', why: '', stage: () => step }))

  await walkThrough(stages, { caller: { world } } as unknown as Arrow)(call, asItIs)

  assert.equal(told.length, 3)
  assert.equal(told[1], told[2])
  assert.ok((told[1] ?? 0) > (told[0] ?? 0), String(told))
})

test('a stage that has nothing to do for an arrow is left out, and a way back may replace the ending', async () => {
  const better: Ending = { kind: 'done', value: 2, degraded: 'fallback', attempts: 1 }
  const stages: readonly Stage[] = [
    { name: 'none', why: '', stage: () => undefined },
    { name: 'replaces', why: '', stage: () => ({ back: () => better }) },
    { name: 'answers', why: '', stage: () => ({ out: () => ending }) },
  ]

  assert.equal(await walkThrough(stages, arrow)(call, asItIs), better)
})
