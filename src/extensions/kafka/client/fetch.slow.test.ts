import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  compressionsAlgorithms,
  createRecordsBatch,
  IS_CONTROL,
  IS_TRANSACTIONAL,
  type MessageRecord,
} from '@platformatic/kafka'
import { BATCH_BYTES_MAX, decompress } from './decompress.ts'
import { type FetchResponse, readRecords } from './fetch.ts'

const CODECS = ['gzip', 'snappy', 'lz4', 'zstd'] as const

const message = (key: string, value = Buffer.from('v')): MessageRecord => ({
  topic: 'topic',
  key: Buffer.from(key),
  value,
})

function batchAt(offset: number, messages: MessageRecord[], { flags = 0, producer = -1n } = {}) {
  const { buffer } = createRecordsBatch(messages, { compression: 'gzip' })
  buffer.writeBigInt64BE(BigInt(offset))
  buffer.writeInt16BE(buffer.readInt16BE(21) | flags, 21)
  buffer.writeBigInt64BE(producer, 43)
  return buffer
}

function read(batches: readonly Buffer[], offset = 0n, aborted: FetchResponse['aborted'] = []) {
  const fetched = readRecords(
    { batches: Buffer.concat(batches), aborted, truncatedAt: undefined },
    { partition: 0, topicId: 'id', offset, epoch: -1 },
  )
  assert.ok(fetched.kind === 'records')
  return { ...fetched, keys: fetched.records.map(({ key }) => String(key)) }
}

for (const name of CODECS)
  test(`${name} is decompressed only up to the limit`, () => {
    const codec = compressionsAlgorithms[name]
    const roundTrip = (bytes: number) =>
      decompress(codec.bitmask, codec.compressSync(Buffer.alloc(bytes)))

    assert.equal(roundTrip(9_000_000)?.length, 9_000_000)
    assert.equal(roundTrip(BATCH_BYTES_MAX + 1)?.length, undefined)
  })

test('a batch of many records is read in parts, without a gap', () => {
  const keys = Array.from({ length: 10_005 }, (_, n) => String(n))
  const batch = batchAt(
    0,
    keys.map((key) => message(key)),
  )

  const first = read([batch])

  assert.equal(first.keys.length, 10_000)
  assert.deepEqual([...first.keys, ...read([batch], first.next.offset).keys], keys)
})

test('a record with too many bytes or headers keeps only its key, and its neighbors are read', () => {
  const names = Array.from({ length: 1_001 }, (_, n) => Buffer.from(String(n)))
  const headers = new Map(names.map((name) => [name, name]))
  const large = message('c', Buffer.alloc(9_000_000))

  const { records } = read([batchAt(0, [{ ...message('a'), headers }, message('b'), large])])

  assert.deepEqual(
    records.map(({ key, value, problem }) => [String(key), value?.length, problem !== undefined]),
    [
      ['a', undefined, true],
      ['b', 1, false],
      ['c', undefined, true],
    ],
  )
})

test('markers, aborted transactions and an incomplete batch are not returned', () => {
  const own = { flags: IS_TRANSACTIONAL, producer: 7n }
  const marker = { flags: IS_TRANSACTIONAL | IS_CONTROL, producer: 7n }
  const batches = [
    batchAt(0, [message('before')], own),
    batchAt(1, [message('commit')], marker),
    batchAt(2, [message('aborted')], own),
    batchAt(3, [message('other')], { ...own, producer: 8n }),
    batchAt(4, [message('abort')], marker),
    batchAt(5, [message('after')], own),
    batchAt(6, [message('commit')], marker),
    batchAt(7, [message('incomplete')]).subarray(0, -1),
  ]

  const { keys, next } = read(batches, 0n, [{ producerId: 7n, firstOffset: 2n }])

  assert.deepEqual([keys, next.offset], [['before', 'other', 'after'], 7n])
})
