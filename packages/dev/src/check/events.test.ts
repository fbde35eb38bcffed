import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { checkEvents, type EventEntry } from './events.ts'

function entry(what: EventEntry['what'], id: string, key = ''): EventEntry {
  return { what, edge: 'orders>inventory', id, key }
}

function violatedRules(...history: readonly EventEntry[]): readonly string[] {
  return checkEvents(history).findings.map(({ rule }) => rule)
}

test('an event that is emitted, delivered and applied once violates no rule', () => {
  const history = [entry('emitted', 'e1', 'o1'), entry('delivered', 'e1'), entry('effect', 'e1')]

  assert.deepEqual(checkEvents(history), { verdict: 'kept', findings: [], more: 0 })
})

test('V1: an event without an effect is lost, unless it is dead-lettered or still in flight', () => {
  const emitted = [entry('emitted', 'e1'), entry('delivered', 'e1')]

  assert.deepEqual(violatedRules(...emitted), ['lost'])
  assert.deepEqual(violatedRules(...emitted, entry('dead', 'e1')), [])
  assert.equal(checkEvents(emitted, { isSettled: false }).verdict, 'kept')
})

test('V2: events with the same key must be first delivered in emission order', () => {
  const emitted = [entry('emitted', 'e1', 'o1'), entry('emitted', 'e2', 'o1')]
  const effects = [entry('effect', 'e1'), entry('effect', 'e2')]
  const reordered = [...emitted, entry('delivered', 'e2'), entry('delivered', 'e1'), ...effects]

  assert.deepEqual(checkEvents(reordered).findings, [
    {
      rule: 'order',
      message: 'orders>inventory: key o1: e2 was delivered before e1, which was emitted first',
      entries: [0, 2, 3],
    },
  ])
  assert.deepEqual(
    violatedRules(
      ...emitted,
      entry('delivered', 'e1'),
      entry('delivered', 'e2'),
      entry('delivered', 'e1'),
      ...effects,
    ),
    [],
  )
})

test('V2: events with different keys or no key may be reordered', () => {
  for (const [one, other] of [
    ['o1', 'o2'],
    ['', ''],
  ])
    assert.deepEqual(
      violatedRules(
        entry('emitted', 'e1', one),
        entry('emitted', 'e2', other),
        entry('delivered', 'e2'),
        entry('delivered', 'e1'),
        entry('effect', 'e2'),
        entry('effect', 'e1'),
      ),
      [],
    )
})

test('V3: a duplicate effect is reported, but a duplicate delivery is not', () => {
  const once = [
    entry('emitted', 'e1'),
    entry('delivered', 'e1'),
    entry('effect', 'e1'),
    entry('delivered', 'e1'),
  ]

  assert.deepEqual(violatedRules(...once), [])
  assert.deepEqual(checkEvents([...once, entry('effect', 'e1')]).findings, [
    { rule: 'twice', message: 'orders>inventory: e1 took effect again', entries: [2, 4] },
  ])
})

test('V3: an event may take effect once on each edge', () => {
  const other = { ...entry('emitted', 'e1'), edge: 'orders>mail' }

  assert.deepEqual(
    violatedRules(entry('emitted', 'e1'), entry('effect', 'e1'), other, {
      ...other,
      what: 'effect',
    }),
    [],
  )
})

test('V4: an event that was never emitted is reported', () => {
  assert.deepEqual(violatedRules(entry('effect', 'e9')), ['invented'])
  assert.deepEqual(
    violatedRules(entry('delivered', 'e1'), entry('emitted', 'e1'), entry('effect', 'e1')),
    ['invented'],
  )
})

test('findings after the first 100 are counted but not stored', () => {
  const result = checkEvents(Array.from({ length: 250 }, (_, i) => entry('emitted', `e${i}`)))

  assert.equal(result.findings.length, 100)
  assert.equal(result.more, 150)
})

function deliver(indexes: readonly number[]): readonly EventEntry[] {
  return indexes.flatMap((index) => [entry('delivered', `e${index}`), entry('effect', `e${index}`)])
}

const keys = fc.array(fc.constantFrom('a', 'b', 'c'), { minLength: 2, maxLength: 30 })

test('an ordered run passes, and swapping two events with the same key fails', () => {
  fc.assert(
    fc.property(keys, fc.nat(), (all, at) => {
      const emitted = all.map((key, index) => entry('emitted', `e${index}`, key))
      const first = at % all.length
      const second = all.findIndex((key, index) => index > first && key === all[first])
      const order = all.map((_, index) =>
        index === first && second > 0 ? second : index === second ? first : index,
      )
      assert.deepEqual(violatedRules(...emitted, ...deliver([...all.keys()])), [])
      assert.equal(violatedRules(...emitted, ...deliver(order)).includes('order'), second > 0)
    }),
  )
})

test('V2: events with the same key must take effect in order, except for a redriven dead letter', () => {
  const before = ['emitted', 'delivered'].flatMap((what) =>
    ['e1', 'e2'].map((id) => entry(what as EventEntry['what'], id, 'o1')),
  )
  const effects = [entry('effect', 'e2'), entry('effect', 'e1')]

  assert.deepEqual(checkEvents([...before, ...effects]).findings, [
    {
      rule: 'order',
      message: 'orders>inventory: key o1: e2 took effect before e1, which was emitted first',
      entries: [0, 4, 5],
    },
  ])
  assert.deepEqual(violatedRules(...before, entry('dead', 'e1'), ...effects), [])
})

test('V2: a dead letter that is first delivered when it is redriven does not violate the order', () => {
  const emitted = ['e1', 'e2'].map((id) => entry('emitted', id, 'o1'))

  const redriven = deliver([2, 1])

  assert.deepEqual(violatedRules(...emitted, ...redriven), ['order', 'order'])
  assert.deepEqual(violatedRules(...emitted, entry('dead', 'e1'), ...redriven), [])
})
