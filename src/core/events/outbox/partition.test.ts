import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hash, PARTITIONS, partitionOf, lockSlotOf } from './partition.ts'

test('the hash matches the published FNV-1a test vectors', () => {
  assert.equal(hash(''), 0x811c9dc5)
  assert.equal(hash('a'), 0xe40c292c)
  assert.equal(hash('foobar'), 0xbf9cf968)
})

test('key-partition-never-changes: the partition and slot of a key do not depend on the message', () => {
  const partitions = ['1', '2', '3'].map((id) => partitionOf({ key: 'o1', id }))

  assert.equal(new Set(partitions).size, 1)
  const { space, slot } = lockSlotOf('orders>mail', 'o1')
  assert.ok(Number.isInteger(space) && Math.abs(space) <= 2 ** 31)
  assert.ok(slot >= 0 && slot < 1_024)
})

test('messages with and without keys are spread over all partitions', () => {
  const numbers = Array.from({ length: 200 }, (_, n) => String(n))

  const keyed = new Set(numbers.map((key) => partitionOf({ key, id: 'same' })))
  const unkeyed = new Set(numbers.map((id) => partitionOf({ key: '', id })))

  assert.equal(keyed.size, PARTITIONS)
  assert.equal(unkeyed.size, PARTITIONS)
})

test('key-partition-never-changes: a key outside ASCII keeps the partition and slot that are stored for it', () => {
  const key = 'größe-€😀'

  assert.equal(partitionOf({ key, id: '1' }), 2)
  assert.deepEqual(lockSlotOf('orders>mail', key), { space: -1_710_536_411, slot: 642 })
})
