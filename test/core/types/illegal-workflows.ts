/**
 * Workflows that must not compile, in the format of `illegal.ts`. None of this code runs.
 */
import { command, compensation, contract, edge, event, query, workflow, sql } from 'holdfast'
import { z } from 'zod'

const Item = z.object({ item: z.string() })
const keyed = { input: Item, idempotencyKey: 'from-caller' } as const
const hotel = contract('hotel', {
  reserve: command({ ...keyed, output: z.object({ room: z.string() }) }),
  release: compensation('reserve'),
  charge: command(keyed),
  notify: command({ input: Item }),
  count: query({ input: Item, output: z.number() }),
  approved: event({ payload: Item }),
})
const rooms = edge(hotel, { only: 'all', deadline: '3s' })
const input = (): { item: string } => ({ item: 'a' })
const id = (): string => 't1'
const compensate = rooms.release

workflow(contract('trips', {}), sql({ migrations: new URL('file:///migrations/') }), {
  name: 'trip',
  state: z.object({ tripId: z.string(), cents: z.int() }),
  id,
  steps: (steps) => {
    steps.call('legal', rooms.reserve, { input, compensate, save: () => ({ cents: 1 }) })
    // @ts-expect-error a pivot needs a key: WorkflowStepNeedsAKey
    steps.pivot('a', rooms.notify, { input })
    // @ts-expect-error a call needs a key: WorkflowStepNeedsAKey
    steps.call('a', rooms.notify, { input, compensate: { call: rooms.charge, input } })
    // @ts-expect-error a compensation needs a key: WorkflowStepNeedsAKey
    steps.call('a', rooms.charge, { input, compensate: { call: rooms.notify, input } })
    // @ts-expect-error a command needs a compensation: CallNeedsACompensationOrAPivot
    steps.call('a', rooms.reserve, { input })
    // @ts-expect-error a compensation belongs to its call: '"reserve"' is not assignable to type '"charge"'
    steps.call('a', rooms.charge, { input, compensate })
    // @ts-expect-error a query is not compensated: NothingToCompensate
    steps.call('a', rooms.count, { input, compensate })
    // @ts-expect-error an input matches the operation: 'item' is missing
    steps.call('a', rooms.reserve, { input: () => ({}), compensate })
    // @ts-expect-error a step reads only fields of the state: 'price' does not exist
    steps.local('a', ({ state }) => ({ cents: state.price }))
    // @ts-expect-error a step returns only fields of the state: price
    steps.local('a', () => ({ price: 1 }))
    // @ts-expect-error a field of the state keeps its type: 'string' is not assignable to type 'number'
    steps.call('a', rooms.reserve, { input, compensate, save: () => ({ cents: '1' }) })
    // @ts-expect-error a wait needs a timeout: 'timeout' is missing
    steps.waitFor('a', hotel.approved, { id })
    // @ts-expect-error a pivot is not nested: 'pivot' does not exist
    steps.group('a', { if: () => true }, (group) => group.pivot('b', rooms.charge, { input }))

    const after = steps.pivot('pivot', rooms.charge, { input })
    // @ts-expect-error a call after the pivot is not compensated: NothingToCompensate
    after.call('a', rooms.reserve, { input, compensate })
    // @ts-expect-error a local step after the pivot is not compensated: NothingToCompensate
    after.local('a', () => {}, { compensate: () => {} })
    // @ts-expect-error a workflow cannot abort after the pivot: 'abort' does not exist
    after.local('a', ({ abort }) => abort('late'))
    // @ts-expect-error a wait after the pivot handles its timeout: 'onTimeout' is missing
    after.waitFor('a', hotel.approved, { id, timeout: '1h' })
    // @ts-expect-error a workflow has one pivot: 'pivot' does not exist
    after.pivot('a', rooms.charge, { input })
  },
})
