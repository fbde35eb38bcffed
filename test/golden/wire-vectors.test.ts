/**
 * Checks the runtime against the published test vectors. Services in other languages depend on them,
 * so a change that fails here breaks those services.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from 'holdfast/services'
import vectors from '../../docs/services/reference/wire-vectors.json' with { type: 'json' }
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { httpPush } from '../../src/services/host/http-push.ts'
import { EdgeSender } from '../../src/core/events/delivery/edge-sender.ts'
import {
  readBinary,
  readEnvelope,
  readEnvelopes,
  writeBinary,
  writeEnvelope,
} from '../../src/core/events/envelope/envelope.ts'
import { decodePrincipal, encodePrincipal } from '../../src/core/runtime/principal.ts'
import { ServiceIdentities } from '../../src/calls/policy/service-identity.ts'
import { readDeadlineMs } from '../../src/core/http/headers.ts'
import { readKey, writeKey } from '../../src/core/http/idempotency-key.ts'
import { createTestContext, eventSystem, manualWorld } from '../support/event-world.ts'
import { payments } from '../support/payments.ts'
import { charge, startScripted } from '../support/scripted-server.ts'

function orNull<T>(read: () => T): T | null {
  try {
    return read()
  } catch (error) {
    if (isHoldfastError(error)) return null
    throw error
  }
}

const toBytes = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

test('deadlines and idempotency keys match the vectors', () => {
  for (const { header, ms } of vectors.deadlines)
    assert.equal(
      orNull(() => readDeadlineMs({ 'holdfast-deadline-ms': header ?? undefined })),
      ms,
    )
  for (const { header, key } of vectors.keysToRead)
    assert.equal(
      orNull(() => readKey(header)),
      key,
    )
  for (const { key, header } of vectors.keysToWrite) assert.equal(writeKey(key), header)
})

test('identities and principals match the vectors', () => {
  for (const { pattern, uri, name } of vectors.identities)
    assert.equal(new ServiceIdentities({ identity: pattern }).nameOf(uri) ?? null, name)
  for (const { header, principal } of vectors.principals) {
    assert.deepEqual(decodePrincipal(header) ?? null, principal)
    if (principal !== null) assert.equal(encodePrincipal(principal), header)
  }
})

test('events match the vectors in each content mode', () => {
  for (const { name, event, valid, binaryHeaders } of vectors.events) {
    const envelope = orNull(() => readEnvelope(toBytes(event)))
    assert.equal(envelope !== null, valid, name)
    assert.deepEqual(
      orNull(() => readEnvelopes(toBytes([event]))[0]),
      envelope,
    )
    if (envelope === null || binaryHeaders === undefined) continue
    const message = { ...envelope, attempt: 1 }
    assert.deepEqual(JSON.parse(Buffer.from(writeEnvelope(message, 'orders')).toString()), event)
    assert.deepEqual(writeBinary(message, 'orders').headers, binaryHeaders)
    assert.deepEqual(readBinary(binaryHeaders, toBytes(event.data)), envelope)
  }
})

for (const { name, status, body, done, failed } of vectors.deliveries) {
  test(`a producer follows the response '${name}'`, async () => {
    const { system, orders } = eventSystem()
    const headers = { 'content-type': 'application/problem+json' }
    const world = manualWorld({
      send: async () => ({ status, headers, body: body ? toBytes(body) : new Uint8Array() }),
    })
    // A sender runs no statement.
    const context = createTestContext({ system, service: orders }, { world, database: Object() })
    const [eventEdge] = system.eventEdges
    assert.ok(eventEdge)
    const events = ['a', 'a', 'b'].map((key, index) => ({
      id: `e${index + 1}`,
      key,
      payload: null,
      headers: { event: 'orders.placed', time: '2026-01-01T00:00:00.000Z', traceparent: '' },
      bytes: 4,
      ageMs: 0,
    }))

    const sent = await new EdgeSender(context, httpPush(context), eventEdge).sendBatch(events)

    const failures = sent.endings.filter(({ release }) => release.isFailure)
    assert.deepEqual(
      [sent.done.map(({ id }) => id), failures.map(({ event }) => event.id)],
      [done, failed],
    )
  })
}

const pay = edge(payments, {
  only: ['authorize'],
  deadline: '10s',
  ops: { authorize: { retry: { maxAttempts: 2 } } },
})

for (const { name, status, headers, body, outcome, retried, delayMs = 0 } of vectors.responses) {
  test(`the response '${name}' is ${outcome}, and is ${retried ? '' : 'not '}retried`, async () => {
    const { world, call } = await startScripted(async () => ({
      status,
      headers: Object(headers),
      body: Buffer.from(body),
    }))

    const { kind } = await world.run(call.outcome(pay.authorize, charge))

    assert.deepEqual([kind, world.network.sent.length > 1], [outcome, retried])
    assert.ok(world.clock.monotonicMs() >= delayMs)
  })
}
