/**
 * Goal: two runs of one commit agree on every ratio that both of them know.
 * Method: runs of a floor and a subject whose every start costs something else, as real ones do: now and then it is
 * compiled another way, now and then a neighbour takes its caches. Each seed is one run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seeded } from '../../test/support/queueing.ts'
import type { Bench, Measure, Role, Subject } from './bench.ts'
import { isKnown, isSettled } from './known.ts'
import { report, type Row, type Table } from './report.ts'
import { inRounds } from './rounds.ts'

const RUNS = 1_500

test('K1: of three runs that know a ratio, at most one in a hundred lies more than 15 % apart', async () => {
  for (const [other, disturbed] of [
    [0, 0.1],
    [0.1, 0],
  ] as const) {
    const found: number[] = []
    for (let seed = 1; seed <= RUNS; seed += 1) {
      const draw = seeded(seed)
      const cost = (): number => {
        const way = draw() < other ? 1.25 : 1
        return way * (1 + draw() / 10) * (draw() < disturbed ? 1 + draw() : 1)
      }
      const ratio = await ratioOf(pair(cost))
      if (ratio !== undefined) found.push(ratio)
    }

    assert.ok(found.length > RUNS / 2, `${found.length} runs knew it`)
    assert.ok(apartShare(found) <= 0.01, `${apartShare(found)}`)
  }
})

test('K1: neither do those of the best windows, on a machine whose speed comes and goes', async () => {
  const found: number[] = []
  for (let seed = 1; seed <= RUNS; seed += 1) {
    const draw = seeded(seed)
    let slow = 1
    const cost = (): number => {
      // A neighbour comes or goes once in five samples, and costs up to as much again, each of the two as it likes.
      if (draw() < 0.2) slow = draw() < 0.5 ? 1 : 2
      return (draw() < 0.2 ? 1.25 : 1) * (1 + draw() / 20) * (1 + (slow - 1) * draw())
    }
    // oxlint-disable-next-line no-await-in-loop -- one run after the other.
    const ratio = await ratioOf(pair(cost, 'best'))
    if (ratio !== undefined) found.push(ratio)
  }

  assert.ok(found.length > 0.95 * RUNS, `${found.length} runs knew it`)
  assert.ok(apartShare(found) <= 0.01, `${apartShare(found)}`)
})

/** `undefined` where the run does not know it. */
async function ratioOf(bench: Bench): Promise<number | undefined> {
  const { rows } = report(bench, await inRounds({ ...bench, msMax: Infinity }, silent))
  const ours = rows.at(-1)
  return ours !== undefined && isKnown(ours, 'ratioToFloor')
    ? (ours.ratioToFloor ?? undefined)
    : undefined
}

/** Of three runs after each other, how often do they lie more than 15 % apart? */
function apartShare(found: readonly number[]): number {
  const threes = found.filter((_, at) => at % 3 === 0 && at + 2 < found.length)
  const apart = threes.filter((_, at) => {
    const three = found.slice(3 * at, 3 * at + 3)
    return Math.max(...three) / Math.min(...three) > 1.15
  })
  return apart.length / threes.length
}

const silent = {
  noise: { look: async () => {}, report: () => ({ cpus: 1, busyShare: 0, loopSpread: 0 }) },
  say: () => {},
}

function pair(cost: () => number, counts: Measure['counts'] = 'middle'): Bench {
  const subject = (name: string, role: Role): Subject => ({
    name,
    role,
    open: async () => ({ sample: async () => ({ n: cost() }), close: async () => {} }),
  })
  return {
    name: 'demo',
    question: '',
    isWarm: true,
    turns: counts === 'best' ? 5 : 1,
    measures: [{ name: 'n', unit: '', better: 'less', counts, isCompared: true }],
    subjects: [subject('by hand', 'floor'), subject('holdfast', 'holdfast')],
  }
}

function row(name: string, role: Role, ratioToBestPeer: number, off: number): Row {
  const ratios = { ratioToFloor: null, ratioToBestPeer }
  return { name, role, value: 1, spread: 0, ...ratios, within: { ratioToBestPeer: off } }
}

test('K1: one ratio that is not known keeps a run going, unless it is shown only', () => {
  const rows = [
    row('best', 'peer', 1, 0),
    row('slow', 'peer', 0.5, 0.05),
    row('holdfast', 'holdfast', 1.1, 0.2),
  ]
  const table: Table = { name: 'n', unit: '', better: 'less', isCompared: true, rows }

  assert.equal(isSettled([table]), false)
  assert.equal(isSettled([{ ...table, isCompared: false }]), true)
  assert.equal(isSettled([{ ...table, rows: rows.slice(0, -1) }]), true)
})
