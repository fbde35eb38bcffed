import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StreamCapacity } from './stream-capacity.ts'

/** Builds the stream info that a server reports for the given limits and usage. */
function streamInfo(
  limits: { readonly messages: number; readonly bytes: number },
  usage: { readonly messages: number; readonly bytes: number },
): Parameters<StreamCapacity['refresh']>[0] {
  return {
    config: { max_msgs: limits.messages, max_bytes: limits.bytes },
    state: usage,
  } as Parameters<StreamCapacity['refresh']>[0]
}

/** Publishes until the stream is full, and returns its usage and the number of refreshes. */
function fill(limits: { readonly messages: number; readonly bytes: number }, bytes: number) {
  const capacity = new StreamCapacity()
  const usage = { messages: 0, bytes: 0 }
  const put = (): boolean => {
    if (!capacity.tryReserve(bytes)) return false
    usage.messages += 1
    usage.bytes += bytes
    capacity.release(bytes)
    return true
  }
  for (let refreshes = 0; ; refreshes += 1) {
    while (put());
    capacity.refresh(streamInfo(limits, usage), bytes)
    if (!put()) return { ...usage, looks: refreshes }
  }
}

test('R1: 25% of each limit stays free', () => {
  assert.equal(fill({ messages: 1_000, bytes: 1_000_000 }, 10).messages, 750)
  assert.equal(fill({ messages: 1_000, bytes: 1_000 }, 10).bytes, 750)
  assert.equal(fill({ messages: 8, bytes: -1 }, 10).messages, 6)
  assert.equal(fill({ messages: 1, bytes: -1 }, 10).messages, 0)
})

test('R2: usage is refreshed once per 1/32 of the limit', () => {
  const { looks: refreshes } = fill({ messages: 1_000_000, bytes: -1 }, 10)

  assert.ok(refreshes >= 24 && refreshes <= 26, `usage was refreshed ${refreshes} times`)
})

test('a stream without limits needs only one refresh', () => {
  const capacity = new StreamCapacity()
  assert.equal(capacity.tryReserve(10), false)

  capacity.refresh(streamInfo({ messages: -1, bytes: -1 }, { messages: 5, bytes: 50 }), 10)

  for (let put = 0; put < 100_000; put += 1) assert.ok(capacity.tryReserve(10))
})

test('a message larger than the usual allowance is accepted if the stream has capacity', () => {
  const capacity = new StreamCapacity()

  capacity.refresh(streamInfo({ messages: -1, bytes: 1_000 }, { messages: 0, bytes: 0 }), 700)

  assert.equal(capacity.tryReserve(700), true)
  assert.equal(capacity.tryReserve(1), false)
})

test('R1: in-flight messages count against the capacity across refreshes', () => {
  const capacity = new StreamCapacity()
  const limits = { messages: 8, bytes: -1 }
  const all = Array.from({ length: 20 }, () => {
    capacity.refresh(streamInfo(limits, { messages: 0, bytes: 0 }), 10)
    return capacity.tryReserve(10)
  })

  assert.equal(all.filter(Boolean).length, 6)
})
