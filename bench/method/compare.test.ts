import assert from 'node:assert/strict'
import { test } from 'node:test'
import { check, comparable, regressions } from './compare.ts'
import type { Report, Row, Table } from './report.ts'

function rowOf(name: string, role: Row['role'], ratioToFloor: number | null): Row {
  const within = { ratioToFloor: 0.02 }
  return { name, role, value: 100, spread: 0.01, ratioToFloor, ratioToBestPeer: null, within }
}

function ours(toFloor: number | null): Row {
  return rowOf('holdfast', 'holdfast', toFloor)
}

const floor = rowOf('by hand', 'floor', 1)
const peers = ['fastify', 'hono', 'moleculer'].map((name) => rowOf(name, 'peer', 0.4))

/** We, the floor and three peers. */
function beside(toFloor: number): readonly Row[] {
  return [floor, ...peers, ours(toFloor)]
}

function reportOf(rows: readonly Row[], table: Partial<Table> = {}): Report {
  const measure = { name: 'us', unit: 'µs per call', better: 'less', isCompared: true } as const
  const tables = [{ ...measure, rows, ...table }]
  const noise = { cpus: 2, busyShare: 0, loopSpread: 0 }
  const rest = { rows, tables, rounds: 5, missing: [], noise, tookMs: 1 }
  return { bench: 'call', question: 'how much', unit: 'µs per call', ...rest }
}

const before = reportOf(beside(0.5))

test('G2: a slow-down by 30 % is a regression, and the sentence says against whom', () => {
  assert.deepEqual(regressions(before, [reportOf(beside(0.5 / 1.3))]), [
    'call, µs per call: holdfast is 30 % worse against the floor and the peers, 4 in all',
  ])
})

test('G2: what differs by less than two runs of one commit do is none', () => {
  assert.deepEqual(regressions(before, [reportOf(beside(0.5 / 1.14))]), [])
  assert.deepEqual(regressions(before, [reportOf(beside(0.9))]), [])
})

test('a floor that had a good day is no regression of ours, nor a peer that became slower', () => {
  // The floor is what all ratios are taken to, so all of them fall.
  const good = [
    floor,
    ...[...peers, ours(0.5)].map(({ ratioToFloor, ...row }) => ({
      ...row,
      ratioToFloor: (ratioToFloor ?? 0) / 1.4,
    })),
  ]
  const slow = [floor, rowOf('fastify', 'peer', 0.1), ...peers.slice(1), ours(0.5)]

  assert.deepEqual(regressions(before, [reportOf(good)]), [])
  assert.deepEqual(regressions(before, [reportOf(slow)]), [])
})

test('what is shown only, or has nobody beside it, is never a regression', () => {
  const shown = { isCompared: false }

  assert.deepEqual(regressions(reportOf(beside(0.5), shown), [reportOf(beside(0.05), shown)]), [])
  assert.deepEqual(regressions(reportOf([ours(null)]), [reportOf([ours(null)])]), [])
  assert.deepEqual(comparable(reportOf([ours(null)])), [0, 0])
})

test('G5: a fall that is no larger than what the figure may be off is none, and it is said how many are known', () => {
  const vague = (toFloor: number): Report =>
    reportOf([floor, ...peers, { ...ours(toFloor), within: { ratioToFloor: 0.3 } }])

  assert.deepEqual(regressions(before, [vague(0.5 / 1.3)]), [])
  assert.deepEqual(regressions(vague(0.5), [reportOf(beside(0.5 / 1.3))]), [])
  assert.equal(regressions(before, [vague(0.5 / 1.4)]).length, 1)
  assert.deepEqual(
    [comparable(before), comparable(vague(0.5))],
    [
      [1, 1],
      [0, 1],
    ],
  )
})

test('G5: two measurements tell what one alone cannot', () => {
  const slower = reportOf([floor, ...peers, { ...ours(0.5 / 1.3), within: { ratioToFloor: 0.35 } }])

  assert.deepEqual(regressions(before, [slower]), [])
  assert.equal(regressions(before, [slower, slower]).length, 1)
})

test('G3: a row or a table that is no longer measured is named', () => {
  assert.deepEqual(regressions(before, [reportOf([])]), [
    'call, µs per call: holdfast is no longer measured',
  ])
  assert.deepEqual(regressions(before, [reportOf([], { name: 'other' })]), [
    'call, µs per call: is no longer measured',
  ])
})

test('G4: one bad minute is measured again and is no regression; a slow-down is one twice', async () => {
  const bad = reportOf(beside(0.5 / 1.2))
  const answers = async (...reports: readonly Report[]): Promise<readonly [number, number]> => {
    const left = [...reports]
    const found = await check(before, async () => left.shift() ?? before)
    return [found.length, reports.length - left.length]
  }

  assert.deepEqual(await answers(before, before), [0, 1])
  assert.deepEqual(await answers(bad, before), [0, 2])
  assert.deepEqual(await answers(bad, bad), [1, 2])
})
