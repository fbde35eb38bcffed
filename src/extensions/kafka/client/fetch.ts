/**
 * Sends a fetch request, and reads its records within fixed limits. The client's own reader decompresses
 * and parses a whole response, so one hostile record could exhaust the memory.
 *
 * Invariants:
 *   batches-are-decompressed-singly: One batch is decompressed at a time, and nothing that is returned refers to it.
 *   fetch-size-is-bounded: Reading ends after `READ_MAX`. The next fetch continues within that batch.
 *   oversized-records-lose-their-content: A record that is too large is returned without its content, so that it can
 *     become a dead letter.
 *
 * @see Apache Kafka 4.1, "Protocol" (Fetch, version 13) and "Message Format".
 */
import {
  type Base,
  createAPI,
  FetchIsolationLevels,
  IS_COMPRESSED,
  IS_CONTROL,
  IS_TRANSACTIONAL,
  Reader,
  ResponseError,
  Writer,
} from '@platformatic/kafka'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Position } from '../positions.ts'
import { VERSION_FIX } from './client.ts'
import { BATCH_BYTES_MAX, decompress } from './decompress.ts'
import type { IncomingRecord } from './records.ts'

/** The result of a fetch. `next` is where to continue. */
export type Fetched =
  | {
      readonly kind: 'records'
      readonly records: readonly IncomingRecord[]
      readonly next: Position
    }
  | { readonly kind: 'lost'; readonly reason: string; readonly next: Position }

/** A request for the committed records of one partition. */
export interface FetchRequest {
  readonly from: Position
  /** The epoch of the partition's leader, or -1 if it is unknown. */
  readonly leaderEpoch: number
  readonly waitMsMax: number
  readonly bytesMax: number
}

/** What Kafka has returned for one partition. */
export interface FetchResponse {
  readonly batches: Buffer
  readonly aborted: readonly { readonly producerId: bigint; readonly firstOffset: bigint }[]
  /** Set if the log was truncated before the position. */
  readonly truncatedAt: bigint | undefined
}

const RECORD_MAX = { bytes: 8 * 1024 * 1024, headers: 1_000 }
const READ_MAX = { bytes: 1024 * 1024, records: 10_000 }

const TOO_LARGE = `it exceeds ${RECORD_MAX.bytes} bytes or ${RECORD_MAX.headers} headers`
const NO_CONTENT = { key: null, value: null, headers: new Map<string, null>() }

/** The first version that names a topic by its ID, and so cannot read from one that was deleted and created again. */
const FETCH = { key: 1, version: 13 }

/**
 * Checks that the cluster supports `fetchApi`. The client negotiates the version of every other request.
 *
 * @throws HF_BROKER_MISCONFIGURED (effect none), or an error of the client
 */
export async function assertFetchIsSupported(client: Pick<Base, 'listApis'>): Promise<void> {
  const offered = (await client.listApis()).find(({ apiKey }) => apiKey === FETCH.key)
  const { minVersion = 0, maxVersion = -1 } = offered ?? {}
  if (minVersion <= FETCH.version && FETCH.version <= maxVersion) return
  const versions =
    offered === undefined ? 'no version' : `the versions ${minVersion} to ${maxVersion}`
  throw new HoldfastError('HF_BROKER_MISCONFIGURED', {
    detail: `the Kafka broker supports ${versions} of Fetch, but Holdfast needs version ${FETCH.version}`,
    fix: minVersion > FETCH.version ? 'Upgrade Holdfast.' : VERSION_FIX,
  })
}

/** Fetches from one partition of one topic. */
export const fetchApi: ReturnType<typeof createAPI<[FetchRequest], FetchResponse>> = createAPI(
  FETCH.key,
  FETCH.version,
  writeRequest,
  parseResponse,
)

/** The client has an encoder too, but no path from which all of its versions export it without a warning. */
function writeRequest({ from, leaderEpoch, waitMsMax, bytesMax }: FetchRequest): Writer {
  const writer = Writer.create()
  // The sender is no replica, and one byte ends the wait.
  for (const field of [-1, waitMsMax, 1, bytesMax]) writer.appendInt32(field)
  writer.appendInt8(FetchIsolationLevels.READ_COMMITTED)
  // This ID and epoch ask for no fetch session.
  writer.appendInt32(0).appendInt32(-1)
  // The length of a list is written plus one. These have one topic and one partition.
  writer.appendUnsignedVarInt(2).appendUUID(from.topicId).appendUnsignedVarInt(2)
  writer.appendInt32(from.partition).appendInt32(leaderEpoch)
  writer.appendInt64(from.offset).appendInt32(from.epoch)
  // Only a replica sends the start of its log.
  writer.appendInt64(-1n).appendInt32(bytesMax)
  // The partition and the topic end without tagged fields.
  writer.appendTaggedFields().appendTaggedFields()
  // No topic is to be forgotten, and the client has no rack.
  return writer.appendUnsignedVarInt(1).appendString('').appendTaggedFields()
}

function parseResponse(_id: number, key: number, version: number, reader: Reader): FetchResponse {
  const checkError = (code: number): void => {
    if (code !== 0) throw new ResponseError(key, version, { '/': [code, null] }, {})
  }
  checkError(reader.skip(4).readInt16())
  // A throttled response has no topic.
  if (reader.skip(4).readUnsignedVarInt() <= 1 || reader.skip(16).readUnsignedVarInt() <= 1)
    return { batches: Buffer.alloc(0), aborted: [], truncatedAt: undefined }
  checkError(reader.skip(4).readInt16())
  const aborted = reader
    .skip(3 * 8)
    .readArray((each) => ({ producerId: each.readInt64(), firstOffset: each.readInt64() }))
  const batches = reader.skip(4).readBytes()
  // Tagged fields are sorted, and the first one is the diverging epoch.
  const hasDiverged = reader.readUnsignedVarInt() > 0 && reader.readUnsignedVarInt() === 0
  const endOffset = hasDiverged ? reader.skip(1 + 4).readInt64() : -1n
  return { batches, aborted, truncatedAt: endOffset < 0n ? undefined : endOffset }
}

/** Returns the committed records that follow a position. @throws if a batch is invalid */
export function readRecords({ batches, aborted }: FetchResponse, from: Position): Fetched {
  const records: IncomingRecord[] = []
  let next = from
  let bytes = 0
  for (const batch of withoutAborted(splitBatches(batches), aborted)) {
    const after = (delta: number): Position => ({
      partition: from.partition,
      topicId: from.topicId,
      epoch: batch.epoch,
      offset: batch.firstOffset + BigInt(delta + 1),
    })
    const end = after(batch.lastOffsetDelta)
    const data = batch.count === 0 ? Buffer.alloc(0) : decompress(batch.codec, batch.data)
    if (data === undefined) {
      if (next !== from) break
      const reason = `the ${batch.count} messages from offset ${batch.firstOffset} on exceed ${BATCH_BYTES_MAX} bytes when they are decompressed`
      if (batch.count > 1) return { kind: 'lost', reason, next: end }
      return {
        kind: 'records',
        records: [{ ...NO_CONTENT, problem: TOO_LARGE, next: end }],
        next: end,
      }
    }
    for (const { delta, content } of splitRecords(data)) {
      // Kafka returns whole batches, and the first one can begin before the position.
      if (after(delta).offset <= from.offset) continue
      next = after(delta)
      records.push({ ...readContent(content), next })
      bytes += content.length
      if (bytes >= READ_MAX.bytes || records.length >= READ_MAX.records)
        return { kind: 'records', records, next }
    }
    next = end
  }
  return { kind: 'records', records, next }
}

interface Batch {
  readonly firstOffset: bigint
  readonly epoch: number
  readonly attributes: number
  readonly codec: number
  readonly lastOffsetDelta: number
  readonly producerId: bigint
  readonly count: number
  readonly data: Buffer
}

/** The last batch of a response can be incomplete. */
function* splitBatches(all: Buffer): Generator<Batch> {
  for (let at = 0, end = 0; at + 12 <= all.length; at = end) {
    end = at + 12 + all.readUInt32BE(at + 8)
    if (end > all.length) return
    if (all[at + 16] !== 2) throw new Error('a batch has a message format from before Kafka 0.11')
    const attributes = all.readInt16BE(at + 21)
    yield {
      firstOffset: all.readBigInt64BE(at),
      epoch: all.readInt32BE(at + 12),
      attributes,
      codec: attributes & IS_COMPRESSED,
      lastOffsetDelta: all.readInt32BE(at + 23),
      producerId: all.readBigInt64BE(at + 43),
      count: all.readInt32BE(at + 57),
      data: all.subarray(at + 61, end),
    }
  }
}

/** Empties transaction markers, and the batches from the start of an aborted transaction until its marker. */
function* withoutAborted(
  batches: Iterable<Batch>,
  aborted: FetchResponse['aborted'],
): Generator<Batch> {
  let open = aborted
  for (const batch of batches) {
    const { attributes, producerId, firstOffset } = batch
    const includesBatch = (each: (typeof open)[number]): boolean =>
      each.producerId === producerId && each.firstOffset <= firstOffset
    const isMarker = (attributes & IS_CONTROL) !== 0
    const isAborted = (attributes & IS_TRANSACTIONAL) !== 0 && open.some(includesBatch)
    if (isMarker) open = open.filter((each) => !includesBatch(each))
    yield isMarker || isAborted ? { ...batch, count: 0 } : batch
  }
}

function* splitRecords(data: Buffer): Generator<{ delta: number; content: Buffer }> {
  for (const reader = Reader.from(data); reader.remaining > 0;) {
    const length = reader.readVarInt()
    const end = reader.position + length
    if (length <= 0 || end > data.length) throw new Error('a record has an invalid length')
    reader.skip(1).readVarInt64()
    const delta = reader.readVarInt()
    yield { delta, content: data.subarray(reader.position, end) }
    reader.position = end
  }
}

function readContent(content: Buffer): Omit<IncomingRecord, 'next'> {
  const isTooLarge = content.length > RECORD_MAX.bytes
  const reader = Reader.from(isTooLarge ? content : Buffer.from(content))
  const [key, value] = [reader.readVarIntBytes(), reader.readVarIntBytes()]
  if (isTooLarge || reader.peekVarInt() > RECORD_MAX.headers) {
    // The key keeps the later messages with that key behind the dead letter.
    const kept = key === null || key.length > RECORD_MAX.bytes ? null : Buffer.from(key)
    return { ...NO_CONTENT, key: kept, problem: TOO_LARGE }
  }
  const headers = reader.readVarIntArray(
    (each) => [String(each.readVarIntBytes()), each.readVarIntBytes()] as const,
  )
  return { key, value, headers: new Map(headers) }
}
