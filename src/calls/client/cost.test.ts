/**
 * Tests that a call with an immediate response does no unnecessary work, by counting clock reads
 * and timers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, query } from '../model/contract.ts'
import { edge } from '../model/edge.ts'
import type { Schema } from '../../core/model/schema.ts'
import type { TelemetryEvent } from '../../core/telemetry/events.ts'
import type { OutgoingRequest } from '../../core/base/world/network.ts'
import type { Timers, World } from '../../core/base/world/world.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { createClient } from './client.ts'

/**
 * A world that counts clock reads and pending timers. Time advances only when the test changes
 * `nowMs`.
 */
class CountingWorld implements World {
  readonly random = new ManualWorld().random
  readonly sent: OutgoingRequest[] = []
  nowMs = 0
  clockReads = 0
  pendingTimers = 0
  readonly clock = {
    monotonicMs: (): number => {
      this.clockReads += 1
      return this.nowMs
    },
    wallMs: (): number => assert.fail('a call must not read the wall clock'),
  }
  readonly timers: Timers = {
    after: () => assert.fail('a call must not allocate a timer callback'),
    at: () => {
      this.pendingTimers += 1
      return { cancel: () => void (this.pendingTimers -= 1) }
    },
  }
  readonly network = {
    send: async (_origin: string, request: OutgoingRequest) => {
      this.sent.push(request)
      return { status: 204, headers: {}, body: new Uint8Array() }
    },
    listen: () => assert.fail('this network does not support listen'),
  }
}

function schema(check: () => void): Schema<undefined> {
  const validate = (): { value: undefined } => {
    check()
    return { value: undefined }
  }
  return { '~standard': { version: 1, vendor: 'test', validate } }
}

function createCall(
  world: CountingWorld,
  check: () => void,
  onTelemetry?: (event: TelemetryEvent) => void,
) {
  const quick = contract('quick', {
    read: query({ input: schema(check), output: schema(() => {}) }),
  })
  const quickEdge = edge(quick, {
    deadline: '1s',
    ops: { read: { retry: { maxAttempts: 2 }, breaker: {} } },
  })
  const call = createClient({
    world,
    resolve: () => 'http://quick:1',
    ...(onTelemetry === undefined ? {} : { onTelemetry }),
  })
  return async (): Promise<void> => {
    await call(quickEdge.read, undefined)
  }
}

test('a call with an immediate response reads the clock three times and cancels its timer', async () => {
  const world = new CountingWorld()
  const callOnce = createCall(world, () => {})
  await callOnce()
  world.clockReads = 0

  await callOnce()

  assert.deepEqual([world.clockReads, world.pendingTimers, world.sent.length], [3, 0, 2])
})

test('the time spent validating the input is subtracted from the deadline', async () => {
  const world = new CountingWorld()
  const callOnce = createCall(world, () => {
    world.nowMs += 300
  })

  await callOnce()

  // The first attempt gets 60% of the remaining 700 ms.
  assert.equal(world.sent[0]?.headers['holdfast-deadline-ms'], '420')
})

test('the telemetry event of a call reports a duration that includes input validation', async () => {
  const world = new CountingWorld()
  const events: TelemetryEvent[] = []
  const check = (): void => {
    world.nowMs += 300
  }

  await createCall(world, check, (event) => void events.push(event))()

  assert.deepEqual(
    events.map(
      (event) =>
        event.type === 'call.completed' && [event.outcome, event.attempts, event.durationMs],
    ),
    [['ok', 1, 300]],
  )
})

test('a request creates its signal once, on demand, and a completed call does not abort it', async () => {
  const world = new CountingWorld()
  await createCall(world, () => {})()
  const [request] = world.sent

  assert.equal(request?.abort?.aborted, false)
  assert.equal(request?.signal.aborted, false)
  assert.equal(request?.signal, request?.signal)
})
