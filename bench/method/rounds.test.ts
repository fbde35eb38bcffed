import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Bench, Sample, Subject } from './bench.ts'
import { inRounds, type Watching } from './rounds.ts'

const quiet = {
  noise: {
    look: async () => {},
    report: () => ({ cpus: 1, busyShare: 0, loopSpread: 0 }),
  },
  say: () => {},
}

const times = (rounds: number): Watching => ({ ...quiet, rounds })

interface Trial {
  readonly bench: Bench
  readonly happened: string[]
}

/** A bench whose subjects write down what is done with them; `failing` fails in its third sample. */
function trial(names: readonly string[], failing?: string): Trial {
  const happened: string[] = []
  const subjects = names.map((name): Subject => {
    let samples = 0
    return {
      name,
      role: 'peer',
      async open() {
        if (name === 'absent') throw new Error('not installed\nand more words')
        return {
          async sample() {
            samples += 1
            happened.push(name)
            if (name === failing && samples === 3) throw new Error('out of memory')
            return { n: samples }
          },
          close: async () => void happened.push(`${name} closed`),
        }
      },
    }
  })
  const measures = [{ name: 'n', unit: '', better: 'less', isCompared: true }] as const
  return { bench: { name: 'demo', question: '', measures, subjects }, happened }
}

test('R1: everybody is sampled once in each round, in an order that turns around', async () => {
  const { bench, happened } = trial(['a', 'b'])

  const { measured } = await inRounds(bench, times(3))

  assert.deepEqual(happened.slice(0, 8).join(''), 'baabbaab')
  assert.deepEqual(
    measured.map(({ samples }) => samples.map((sample) => sample['n'])),
    [
      [2, 3, 4],
      [2, 3, 4],
    ],
  )
})

test('R1: the windows of one round lie between those of the others', async () => {
  const { bench, happened } = trial(['a', 'b'])

  await inRounds({ ...bench, isWarm: true, turns: 3 }, times(1))

  assert.equal(happened.slice(0, 6).join(''), 'abbaab')
})

test('R4: the middle window stands for its round, or the best, of those that took the measure', async () => {
  const windows: readonly Sample[] = [
    { tail: 5, cost: 5 },
    { tail: 9, cost: 2, rate: 3 },
    { tail: 1, cost: 7, rate: 8 },
  ]
  const opened = { sample: async (turn: number) => windows[turn] ?? {}, close: async () => {} }
  const less = { unit: '', better: 'less', isCompared: true } as const
  const bench: Bench = {
    ...trial([]).bench,
    turns: 4,
    subjects: [{ name: 'a', role: 'peer', open: async () => opened }],
    measures: [
      { ...less, name: 'tail' },
      { ...less, name: 'cost', counts: 'best' },
      { ...less, name: 'rate', counts: 'best', better: 'more' },
      { ...less, name: 'never' },
    ],
  }

  const { measured } = await inRounds(bench, times(1))

  assert.deepEqual(measured[0]?.samples, [{ tail: 5, cost: 2, rate: 8 }])
})

test('a subject that cannot be opened is named with the reason, and the others run', async () => {
  const { bench } = trial(['absent', 'b'])

  const { measured, missing } = await inRounds(bench, times(1))

  assert.deepEqual(missing, ['absent: not installed'])
  assert.deepEqual(
    measured.map(({ subject }) => subject.name),
    ['b'],
  )
})

test('R2, R3: a sample that fails ends the run by name, and everybody is closed', async () => {
  const { bench, happened } = trial(['a', 'b'], 'b')

  await assert.rejects(inRounds(bench, times(5)), /b failed in a round: out of memory/)

  assert.deepEqual(happened.slice(-2), ['a closed', 'b closed'])
})

test('where subjects are warm when they are opened, no round is thrown away', async () => {
  const { bench, happened } = trial(['a'])

  const { measured } = await inRounds({ ...bench, isWarm: true }, times(2))

  assert.deepEqual(happened, ['a', 'a', 'a closed'])
  assert.deepEqual(
    measured.map(({ samples }) => samples.map((sample) => sample['n'])),
    [[1, 2]],
  )
})

/** Costs of the subjects, round by round; the last one goes on. */
function costing(costs: Readonly<Record<string, readonly number[]>>): Bench {
  const subjects = Object.entries(costs).map(([name, each]): Subject => {
    let samples = 0
    const sample = async () => {
      samples += 1
      return { n: each[Math.min(samples, each.length) - 1] ?? Number.NaN }
    }
    const role = name === 'floor' ? 'floor' : 'variant'
    return { name, role, open: async () => ({ sample, close: async () => {} }) }
  })
  const measures = [{ name: 'n', unit: '', better: 'less', isCompared: true }] as const
  return { name: 'demo', question: '', measures, subjects, isWarm: true }
}

test('R5: while one ratio is not known everybody goes on, so that all figures tell of the same minutes', async () => {
  const bench = costing({ floor: [10], calm: [20], wild: [20, 30, 20, 30, 20, 30, 20] })

  const { measured, rounds } = await inRounds(bench, quiet)

  const taken = measured.map(({ samples }) => samples.length)
  assert.ok(rounds > 6 && rounds < 30, `${rounds}`)
  assert.deepEqual(taken, [rounds, rounds, rounds])
})

test('R5: what is known after the least rounds is not measured on', async () => {
  assert.equal((await inRounds(costing({ floor: [10], calm: [20] }), quiet)).rounds, 6)
})

test('R5: what never settles ends with the rounds, or with the time', async () => {
  const wild = Array.from({ length: 200 }, (_, round) => 1 + (round % 7))
  const bench = costing({ floor: [10], wild })

  assert.equal((await inRounds(bench, quiet)).rounds, 100)
  assert.equal((await inRounds({ ...bench, msMax: 0 }, quiet)).rounds, 6)
})
