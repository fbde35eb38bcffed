/**
 * Each kind of override holds while it is in force, and afterward every effect has happened once.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type OverrideOptions, type Scenario, simulate } from 'holdfast-dev/sim'
import { depot, front, type Run, runs } from './system.ts'

const IDS = [0, 1, 2, 3, 4, 5, 6, 7]
const [EVENT, JOB, WORKFLOW] = ['middle<front.submitted', 'front#print', 'front:ship']

/** Submits the even items as ann and the odd ones as bob. Returns the runs that began under the overrides. */
async function runUnder(
  targets: readonly string[],
  options: Omit<OverrideOptions, 'for'>,
  { broker }: Pick<Scenario, 'broker'> = {},
): Promise<(kind: string) => readonly Run[]> {
  let during: readonly Run[] = []
  const { violations } = await simulate(depot, {
    seeds: 1,
    faults: [],
    ...(broker && { broker }),
    async workload(w) {
      runs.length = 0
      const expiries = targets.map((target) => w.override(target, { ...options, for: '20s' }))
      await w.sleep('5s')
      for (const id of IDS)
        await w.client(front, { principal: { id: id % 2 === 0 ? 'ann' : 'bob' } }).submit({ id })
      await w.sleep('14s')
      during = [...runs]
      await Promise.all(expiries)
    },
    eventually: {
      'each effect happened once': async ({ sql }) => {
        for (const [service, kind] of [
          ['front', 'job'],
          ['front', 'workflow'],
          ['middle', 'event'],
        ] as const) {
          const rows = await sql(service, `select id from done where kind = '${kind}' order by id`)
          assert.deepEqual(
            rows.map(({ id }) => id),
            IDS,
            kind,
          )
        }
      },
    },
  })
  assert.deepEqual(
    violations.map(({ detail }) => detail),
    [],
  )
  return (kind) => during.filter((each) => each.kind === kind)
}

const peakOf = (some: readonly Run[]): number =>
  Math.max(
    ...some.map(
      ({ startMs }) =>
        some.filter((each) => each.startMs <= startMs && startMs < each.endMs).length,
    ),
  )

const idsOf = (some: readonly Run[]): number[] =>
  [...new Set(some.map(({ id }) => id))].toSorted((a, b) => a - b)

test('without an override, the work overlaps', async () => {
  const runsOf = await runUnder([], {})
  for (const kind of ['event', 'job', 'request']) assert.ok(peakOf(runsOf(kind)) > 1, kind)
})

for (const [targets, kinds] of [
  [
    [EVENT, JOB, WORKFLOW],
    ['event', 'job', 'workflow'],
  ],
  [['middle>back'], ['request']],
  [['back.check'], ['request']],
] as const) {
  test(`a pause of ${targets.join(', ')} starts nothing`, async () => {
    const runsOf = await runUnder(targets, { pause: true })
    assert.deepEqual(kinds.flatMap(runsOf), [])
  })

  test(`the concurrency of ${targets.join(', ')} can be lowered`, async () => {
    const runsOf = await runUnder(targets, { concurrency: 1 })
    for (const kind of kinds) {
      assert.equal(peakOf(runsOf(kind)), 1, kind)
      assert.ok(runsOf(kind).length >= IDS.length, `${kind} makes progress`)
    }
  })

  test(`the rate of ${targets.join(', ')} can be lowered`, async () => {
    const runsOf = await runUnder(targets, { rate: 0.25 })
    for (const kind of kinds) {
      const ids = runsOf(kind).map(({ id }) => id)
      // An item's event and workflow share a trace, whose second call borrows from the time after the measurement.
      if (kind === 'request' && ids.length === 5 && ids[3] === ids[4]) ids.pop()
      assert.ok([3, 4].includes(ids.length), `${ids.length} of ${kind}`)
    }
  })
}

test('a deadline that no call can meet makes nothing give up', async () => {
  const runsOf = await runUnder(['middle>back'], { deadline: '20ms' })
  assert.ok(runsOf('job').length > IDS.length, 'jobs were repeated')
})

for (const target of ['middle>back', 'back']) {
  test(`pausing ${target} for one user does not affect another`, async () => {
    const runsOf = await runUnder([target], { pause: true, tenant: 'ann' })
    assert.deepEqual(idsOf(runsOf('request')), [1, 3, 5, 7])
    assert.equal(runsOf('request').length, 3 * 4)
  })
}

test('pausing one caller does not affect another', async () => {
  const runsOf = await runUnder(['middle', 'back'], { pause: true, caller: 'front' })
  assert.equal(runsOf('request').length, IDS.length, 'only the events reach back')
})

for (const broker of [undefined, 'reliable'] as const) {
  test(`the events and jobs of a paused user without a tenant wait in order, and others pass them (${broker ?? 'HTTP'})`, async () => {
    const runsOf = await runUnder(
      [EVENT, JOB],
      { pause: true, tenant: 'ann' },
      broker && { broker },
    )
    for (const kind of ['event', 'job']) assert.deepEqual(idsOf(runsOf(kind)), [1, 3, 5, 7], kind)
    assert.deepEqual(
      runs.filter(({ kind, id }) => kind === 'event' && id % 4 === 0).map(({ id }) => id),
      [0, 4],
    )
  })
}

test("on a broker, one user's lower concurrency does not delay another's events", async () => {
  const { violations } = await simulate(depot, {
    seeds: 1,
    faults: [],
    broker: 'reliable',
    async workload(w) {
      runs.length = 0
      const expiry = w.override(EVENT, { concurrency: 1, tenant: 'ann', for: '30s' })
      await w.sleep('5s')
      await w.client(front, { principal: { id: 'ann' } }).flood({ id: 1_000 })
      const sentMs = Date.now()
      await w.client(front, { principal: { id: 'bob' } }).submit({ id: 1 })
      await expiry
      const delayMs =
        (runs.find(({ kind, id }) => kind === 'event' && id === 1)?.startMs ?? Infinity) - sentMs
      assert.ok(delayMs < 1_000, `${delayMs} ms`)
      assert.equal(runs.filter(({ kind, id }) => kind === 'event' && id >= 1_000).length, 100)
    },
  })
  assert.deepEqual(violations, [])
})
