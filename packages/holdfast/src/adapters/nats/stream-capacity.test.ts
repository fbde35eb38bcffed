import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Room } from './stream-capacity.ts'

/** What a server says of a stream with these bounds that holds so much. */
function stream(
  bounds: { readonly messages: number; readonly bytes: number },
  present: { readonly messages: number; readonly bytes: number },
): Parameters<Room['looked']>[0] {
  return {
    config: { max_msgs: bounds.messages, max_bytes: bounds.bytes },
    state: present,
  } as Parameters<Room['looked']>[0]
}

/** Puts until the stream has no room; how often it was asked, and what it holds then. */
function fill(bounds: { readonly messages: number; readonly bytes: number }, bytes: number) {
  const room = new Room()
  const present = { messages: 0, bytes: 0 }
  const put = (): boolean => {
    if (!room.takes(bytes)) return false
    present.messages += 1
    present.bytes += bytes
    room.landed(bytes)
    return true
  }
  for (let looks = 0; ; looks += 1) {
    while (put());
    room.looked(stream(bounds, present), bytes)
    if (!put()) return { ...present, looks }
  }
}

test('R1: a quarter of either bound stays free', () => {
  assert.equal(fill({ messages: 1_000, bytes: 1_000_000 }, 10).messages, 750)
  assert.equal(fill({ messages: 1_000, bytes: 1_000 }, 10).bytes, 750)
  assert.equal(fill({ messages: 8, bytes: -1 }, 10).messages, 6)
  assert.equal(fill({ messages: 1, bytes: -1 }, 10).messages, 0)
})

test('R2: the stream is asked once for a thirty-second part of its bound', () => {
  const { looks } = fill({ messages: 1_000_000, bytes: -1 }, 10)

  assert.ok(looks >= 24 && looks <= 26, `it was asked ${looks} times`)
})

test('a stream without bounds is asked once', () => {
  const room = new Room()
  assert.equal(room.takes(10), false)

  room.looked(stream({ messages: -1, bytes: -1 }, { messages: 5, bytes: 50 }), 10)

  for (let put = 0; put < 100_000; put += 1) assert.ok(room.takes(10))
})

test('a parcel larger than the part that is put unasked fits while there is room', () => {
  const room = new Room()

  room.looked(stream({ messages: -1, bytes: 1_000 }, { messages: 0, bytes: 0 }), 700)

  assert.equal(room.takes(700), true)
  assert.equal(room.takes(1), false)
})

test('R1: what is on its way takes room, whoever asked meanwhile', () => {
  const room = new Room()
  const bounds = { messages: 8, bytes: -1 }
  const all = Array.from({ length: 20 }, () => {
    room.looked(stream(bounds, { messages: 0, bytes: 0 }), 10)
    return room.takes(10)
  })

  assert.equal(all.filter(Boolean).length, 6)
})
