/**
 * Goal: a service may have two edges to one other, one for people and one for nightly work, and the map
 * mixes them up nowhere. Method: their arrows have one name, so whatever is looked up by name is held
 * against both of them, declared in either order.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  diffMaps,
  type FindingCode,
  buildMap,
  type MapOptions,
  aggregateTelemetry,
  type SystemMap,
} from '../../packages/dev/src/map/index.ts'
import {
  withPrepare,
  command,
  contract,
  edge,
  type Edge,
  voidSchema,
  service,
  sql,
  system,
  type System,
} from '../../packages/holdfast/src/model/index.ts'

const keyed = { input: voidSchema, output: voidSchema, key: 'from-caller' } as const
const payments = contract('payments', { charge: command(keyed) })
const db = sql({ migrations: new URL('file:///nowhere/') })

const nightly = edge(payments, { preset: 'background' })
const people = edge(payments, { preset: 'interactive' })
const orders: readonly (readonly Edge[])[] = [
  [nightly, people],
  [people, nightly],
]

const causes: MapOptions['causes'] = {
  'orders.place': { calls: { 'orders>payments.charge': 1 } },
}

/** Callers that all have these edges to payments. */
function shop(uses: readonly Edge[], callers: readonly string[] = ['orders']): System {
  return system('shop', {
    services: [
      ...callers.map((name) =>
        service(
          contract(name, { place: command({ ...keyed, http: { route: 'POST /orders' } }) }),
          db,
          {
            uses,
            handlers: {
              place: withPrepare(
                async () => {},
                () => undefined,
              ),
            },
          },
        ),
      ),
      service(payments, db, { handlers: { charge: () => undefined } }),
    ],
  })
}

function says({ findings }: SystemMap, code: FindingCode): readonly string[] {
  return findings.filter((each) => each.code === code).map((each) => each.message)
}

/** The map of the shop, in which one call was seen. */
function seen(uses: readonly Edge[], call: { readonly durationMs: number; readonly attempts: number }) {
  const fact = { type: 'call.completed', edge: 'orders>payments.charge', outcome: 'ok', ...call }
  return buildMap(shop(uses), { observation: aggregateTelemetry([fact]) })
}

function changedCalls(before: readonly Edge[], now: readonly Edge[]): readonly string[] {
  return diffMaps(buildMap(shop(before)), buildMap(shop(now)))
    .filter(({ kind }) => kind === 'call')
    .map(({ change, name }) => `${change} ${name}`)
}

test('a call that one of two edges allows breaks no bound, and one that neither allows breaks one', () => {
  for (const uses of orders) {
    assert.deepEqual(says(seen(uses, { durationMs: 4_000, attempts: 1 }), 'limit-exceeded'), [])
    assert.deepEqual(says(seen(uses, { durationMs: 900, attempts: 6 }), 'limit-exceeded'), [
      'a call took 6 attempts of 5',
    ])
  }
})

test('the longest deadline may be that of one edge, and the most attempts those of the other', () => {
  const slow = edge(payments, { preset: 'no-retry', deadline: '10s' })

  for (const uses of [
    [slow, people],
    [people, slow],
  ])
    assert.deepEqual(says(seen(uses, { durationMs: 4_000, attempts: 3 }), 'limit-exceeded'), [])
})

test('an arrow that nobody took is told of once, whatever number of edges it stands for', () => {
  const map = buildMap(shop([nightly, people]), { observation: aggregateTelemetry([]) })

  assert.equal(says(map, 'unused-edge').length, 1)
})

test('a cause that names an arrow means the looser one, whichever was declared last', () => {
  for (const uses of orders) {
    const { paths } = buildMap(shop(uses), { causes })

    assert.deepEqual(
      paths.map(({ waits, amplification }) => [waits.enforcedMs, amplification.product]),
      [[10_000, 5]],
    )
  }
})

test('a fallback of one edge is none for a call that may go over the other', () => {
  const softened = edge(payments, { deadline: '10s', ops: { charge: { fallback: undefined } } })
  const [path] = buildMap(shop([softened, people]), { causes }).paths

  assert.deepEqual(path?.availability.withFallbacks, path?.availability.withoutFallbacks)
})

test('calls over both edges take as long as both together', () => {
  const [long, short] = [edge(payments, { deadline: '4s' }), edge(payments, { deadline: '3s' })]

  for (const uses of [
    [long, short],
    [short, long],
  ])
    assert.match(says(buildMap(shop(uses)), 'deadline-overcommitted').join(), /its 2 calls may take 7 s/)
})

test('a callee may get what both edges of its callers allow', () => {
  const callers = ['a', 'b', 'c', 'd']

  assert.deepEqual(says(buildMap(shop([people], callers)), 'callee-must-shed'), [])
  assert.deepEqual(says(buildMap(shop([people, nightly], callers)), 'callee-must-shed'), [
    '4 callers may have 512 requests at payments at once, and it takes in 256: the rest is refused',
  ])
})

test('what changed on either edge is a difference', () => {
  const slower = edge(payments, { preset: 'background', deadline: '20s' })

  assert.deepEqual(changedCalls([nightly, people], [slower, people]), [
    'changed orders>payments.charge',
  ])
  assert.deepEqual(changedCalls([people, nightly], [people, slower]), [
    'changed orders>payments.charge (2)',
  ])
  assert.deepEqual(changedCalls([people], [people, nightly]), ['added orders>payments.charge (2)'])
})
