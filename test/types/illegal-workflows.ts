/**
 * Workflows that must not compile, in the format of `illegal.ts`. None of this code runs.
 */
import { event, on, workflow } from 'holdfast'
import { command, compensation, contract, edge, query, sql } from 'holdfast/services'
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
const item = { item: 'a' }
const input = (): { item: string } => item
const compensate = rooms.release

workflow(contract('trips', {}), sql({ migrations: new URL('file:///migrations/') }), {
  name: 'trip',
  input: z.object({ tripId: z.string(), cents: z.int() }),
  id: ({ tripId }) => tripId,
  events: { approved: on(hotel.approved, (payload) => payload.item) },
  async run(w, trip) {
    const { room } = await w.call('legal', rooms.reserve, item, { compensate })
    await w.call('query', rooms.count, item)
    // @ts-expect-error a pivot needs a key: CommandNeedsAnIdempotencyKey
    await w.call('a', rooms.notify, item, { pivot: true })
    // @ts-expect-error a call needs a key: CommandNeedsAnIdempotencyKey
    await w.call('a', rooms.notify, item, { compensate: { call: rooms.charge, input } })
    // @ts-expect-error a compensation needs a key: CommandNeedsAnIdempotencyKey
    await w.call('a', rooms.charge, item, { compensate: { call: rooms.notify, input } })
    // @ts-expect-error a command needs options: CommandNeedsCompensateOrPivot
    await w.call('a', rooms.reserve, item)
    // @ts-expect-error a command needs a compensation: CommandNeedsCompensateOrPivot
    await w.call('a', rooms.reserve, item, {})
    // @ts-expect-error a compensation belongs to its call: '"reserve"' is not assignable to type '"charge"'
    await w.call('a', rooms.charge, item, { compensate })
    // @ts-expect-error a query is not compensated: 'compensate' does not exist
    await w.call('a', rooms.count, item, { compensate })
    // @ts-expect-error a pivot is not compensated: PivotIsNeverCompensated
    await w.step('a', () => {}, { pivot: true, compensate() {} })
    // @ts-expect-error an input matches the operation: 'item' is missing
    await w.call('a', rooms.reserve, {}, { compensate })
    // @ts-expect-error a step reads only fields of the input: 'price' does not exist
    await w.step('a', () => trip.price)
    // @ts-expect-error a result keeps its type: 'string' is not assignable to type 'number'
    await w.again({ ...trip, cents: room })
    // @ts-expect-error a wait needs a timeout: 'timeout' is missing
    await w.wait('a', 'approved', {})
    // @ts-expect-error a wait names a declared event: '"paid"' is not assignable
    await w.wait('a', 'paid', { timeout: '1h' })
    // @ts-expect-error a wait can time out: possibly 'undefined'
    void (await w.wait('a', 'approved', { timeout: '1h' })).payload
    // @ts-expect-error a result is stored as data: 'size' does not exist on type 'NotStorable<
    void (await w.step('a', () => new Map())).size
    // @ts-expect-error a step that is compensated may have no result: possibly 'undefined'
    await w.step('a', input, { compensate: ({ output }) => output.item })
  },
})
