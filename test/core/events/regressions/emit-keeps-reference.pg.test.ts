/**
 * `emit` read its payload after the handler had returned, so later changes to the object were sent.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { command, connectSystem, contract, edge, service, system } from 'holdfast/services'
import { z } from 'zod'
import { createEmitter } from '../../../../src/core/events/outbox/emit-buffer.ts'
import { upcastPayload } from '../../../../src/core/events/envelope/upcast.ts'
import { database, received, startServices } from '../../../support/value-system.ts'

const Count = z.object({ n: z.int(), seen: z.array(z.int()) })
const counter = contract('counter', {
  count: command({ input: z.object({}) }),
  echo: command({ input: Count.refine(async () => true), output: Count }),
  counted: event({ payload: Count, orderingKey: () => 'one' }),
  checked: event({
    payload: Count.refine(async ({ n }) => n > 0),
    orderingKey: ({ n }) => `key-${n}`,
  }),
})

test('emit and call capture a value when they are called, also in a caller-managed transaction', async () => {
  const events: unknown[] = []
  const provider = service(counter, database, {
    handlers: {
      count: async ({ tx, emit }) => {
        const payload = { n: 0, seen: [0] }
        for (payload.n = 1; payload.n <= 2; payload.n += 1) {
          emit.counted(payload)
          payload.seen.push(payload.n)
        }
        const written = connectSystem(system('values', { services: [provider] }))
          .in(tx)
          .emit(counter.counted, payload)
        payload.n = 99
        await written
      },
      echo: ({ input }) => input,
    },
    subscriptions: [subscribe(counter.counted, ({ event: payload }) => void events.push(payload))],
  })
  await using running = await startServices(provider)
  const api = edge(counter, { only: 'all', deadline: '30s' })
  const input = { n: 1, seen: [] }

  const echoed = running.call(api.echo, input)
  input.n = 2
  await running.call(api.count, {})

  assert.deepEqual(await echoed, { n: 1, seen: [] })
  // The outbox writes its row at once, and `emit` at the commit.
  assert.deepEqual(await received(events, 3), [
    { n: 3, seen: [0, 1, 2] },
    { n: 1, seen: [0] },
    { n: 2, seen: [0, 1] },
  ])
})

test('an asynchronous schema and the ordering key see the captured payload', async () => {
  const emitted = createEmitter(counter)
  const payload = { n: 1, seen: [1] }

  emitted.emit['checked']?.(payload)
  payload.n = -1
  payload.seen.pop()

  assert.partialDeepStrictEqual(await emitted.collect(), [
    { key: 'key-1', payload: { n: 1, seen: [1] } },
  ])
})

test('an invalid payload throws from emit, or before the commit if the schema is asynchronous', async () => {
  const emitted = createEmitter(counter)

  assert.throws(() => emitted.emit['counted']?.({ n: 1.5, seen: [] }), { code: 'HF_EVENT_INVALID' })
  emitted.emit['checked']?.({ n: 0, seen: [] })

  await assert.rejects(emitted.collect(), { code: 'HF_EVENT_INVALID' })
})

test('an upcaster that modifies its argument does not change the event that is retried', () => {
  const upcast = { 1: (old: unknown) => Object.assign(Object(old), { n: Object(old).n * 100 }) }
  const { counted } = contract('counter', {
    counted: event({ payload: Count, version: 2, upcast }),
  })
  const envelope = {
    edge: 'counter>counter',
    event: 'counter.counted',
    id: 'id',
    key: '',
    time: '2026-01-01T00:00:00.000Z',
    traceparent: '',
    source: 'counter',
    payload: { n: 5 },
  }

  upcastPayload(envelope, counted)

  assert.deepEqual(upcastPayload(envelope, counted), { n: 500 })
})
