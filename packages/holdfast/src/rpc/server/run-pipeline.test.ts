/**
 * Goal: what was passed on the way in is passed on the way back, and what was thrown is answered by the
 * next who can. Method: doors that write down who passes them, with any of them turning the request
 * round, waiting, rescuing or broken.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { Entrance, Hop, Incoming, Pass, Rest } from './types.ts'
import { passThrough } from './run-pipeline.ts'
import { reply } from '../protocol/problem-details.ts'

type Fate = 'passes' | 'passes later' | 'rescues' | 'wraps' | 'turns' | 'turns later' | 'throws'

const answer = reply(200, 'null', false)
const bug = new TypeError('a bug in a hop')

// The passage reads the clock of an entrance and nothing else; of a request it reads nothing.
const entrance = { site: { world: { clock: { monotonicMs: () => 7 } } } } as unknown as Entrance
const request = {} as Incoming

const passes: Readonly<Record<Fate, Pass>> = {
  passes: () => undefined,
  'passes later': async () => undefined,
  rescues: () => undefined,
  wraps: () => undefined,
  turns: () => answer,
  'turns later': async () => answer,
  throws: () => {
    throw bug
  },
}

function hopOf(fate: Fate, place: number, seen: string[]): Hop {
  const name = String(place)
  const step: Hop['step'] = () => ({
    pass: (each) => {
      seen.push(`in ${name}`)
      return passes[fate](each)
    },
    back: (_each, _reply, nowMs) => {
      assert.equal(nowMs, 7)
      seen.push(`back ${name}`)
    },
    ...(fate === 'rescues' ? { rescue: () => reply(500, name, false) } : {}),
    ...(fate === 'wraps' ? { within: (_each, rest) => rest.goOn() } : {}),
  })
  return { name, why: '', step }
}

const fates = fc.array(
  fc.constantFrom<Fate>(
    'passes',
    'passes later',
    'rescues',
    'wraps',
    'turns',
    'turns later',
    'throws',
  ),
  { maxLength: 8 },
)

test('P1, P2: each hop that let the request in is passed once on the way back, in the opposite order', async () => {
  await fc.assert(
    fc.asyncProperty(fates, async (chosen) => {
      const seen: string[] = []
      const all: readonly Fate[] = [...chosen, 'turns']
      const hops = all.map((fate, place) => hopOf(fate, place, seen))

      await passThrough(hops, entrance)(request).catch(() => undefined)

      const end = all.findIndex((fate) => fate.startsWith('turns') || fate === 'throws')
      const passed = Array.from({ length: end }, (_, place) => place)
      assert.deepEqual(seen, [
        ...passed.map((place) => `in ${place}`),
        `in ${end}`,
        ...passed.toReversed().map((place) => `back ${place}`),
      ])
    }),
    { seed: 5 },
  )
})

test('P3: what was thrown is answered by the next rescue above it, or thrown where there is none', async () => {
  await fc.assert(
    fc.asyncProperty(fates, async (above) => {
      const all: readonly Fate[] = [...above.filter((fate) => !fate.startsWith('turns')), 'throws']
      const hops = all.map((fate, place) => hopOf(fate, place, []))

      const ended = await passThrough(hops, entrance)(request).catch((error: unknown) => error)

      const rescuer = all.slice(0, all.indexOf('throws')).lastIndexOf('rescues')
      if (rescuer === -1) assert.equal(ended, bug)
      else assert.deepEqual(ended, reply(500, String(rescuer), false))
    }),
    { seed: 5 },
  )
})

test('P4: who was answered early goes back at once, and the work below when it has ended', async () => {
  const seen: string[] = []
  const work = Promise.withResolvers<undefined>()
  const passed: Rest[] = []
  const exit: Hop = {
    name: 'exit',
    why: '',
    step: () => ({
      within: (_each, rest) => {
        passed.push(rest)
        rest.goOn()
      },
      back: () => seen.push('back exit'),
    }),
  }
  const works: Hop = { name: 'works', why: '', step: () => ({ pass: () => work.promise }) }
  const [above, below, end] = ['rescues', 'passes', 'turns'] as const
  const hops = [hopOf(above, 0, seen), exit, hopOf(below, 2, seen), works, hopOf(end, 4, seen)]
  const answered = passThrough(hops, entrance)(request)

  for (const said of [new Error('late'), answer]) passed[0]?.turnAway(said)

  assert.deepEqual(await answered, reply(500, '0', false))
  assert.deepEqual(seen, ['in 0', 'in 2', 'back 0'])
  work.resolve(undefined)
  await work.promise
  assert.deepEqual(seen.slice(3), ['in 4', 'back 2', 'back exit'])
})

test('a bug on the way back is answered like any other, and takes no other way back with it', async () => {
  const seen: string[] = []
  const broken: Hop = {
    name: 'broken',
    why: '',
    step: () => ({
      back: () => {
        throw bug
      },
    }),
  }
  const hops = [
    hopOf('rescues', 0, seen),
    hopOf('passes', 1, seen),
    broken,
    hopOf('turns', 3, seen),
  ]

  assert.deepEqual(await passThrough(hops, entrance)(request), reply(500, '0', false))
  assert.deepEqual(seen, ['in 0', 'in 1', 'in 3', 'back 1', 'back 0'])
})
