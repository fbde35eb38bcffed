/**
 * Decompresses a batch of records up to a limit. Kafka limits only the compressed size, and the client's
 * codecs have no limit.
 */
import { gunzipSync, zstdDecompressSync } from 'node:zlib'
import { compressionsAlgorithms, Reader } from '@platformatic/kafka'

/** The largest batch that is decompressed. */
export const BATCH_BYTES_MAX: number = 64 * 1024 * 1024

const LIMIT = { maxOutputLength: BATCH_BYTES_MAX }

const { gzip, lz4, none, snappy, zstd } = compressionsAlgorithms

/** Returns `undefined` if the result may exceed the limit. @throws if the data is invalid */
export function decompress(codec: number, data: Buffer): Buffer | undefined {
  try {
    if (codec === none.bitmask) return data
    if (codec === gzip.bitmask) return gunzipSync(data, LIMIT)
    if (codec === zstd.bitmask) return zstdDecompressSync(data, LIMIT)
  } catch (error) {
    if (Object(error).code === 'ERR_BUFFER_TOO_LARGE') return undefined
    throw error
  }
  if (codec === snappy.bitmask)
    return snappyBytes(data) > BATCH_BYTES_MAX ? undefined : snappy.decompressSync(data)
  if (codec === lz4.bitmask)
    return lz4BytesMax(data) > BATCH_BYTES_MAX ? undefined : lz4.decompressSync(data)
  throw new Error(`a batch has the unknown compression codec ${codec}`)
}

/** A block begins with its size. Java's client writes several, after a header and each after its length. */
function snappyBytes(data: Buffer): number {
  const reader = Reader.from(data)
  if (data.toString('latin1', 0, 8) !== '\u0082SNAPPY\0') return reader.peekUnsignedVarInt() >>> 0
  let bytes = 0
  for (let at = 16; at < data.length; at += 4 + data.readUInt32BE(at))
    bytes += reader.peekUnsignedVarInt(at + 4) >>> 0
  return bytes
}

/**
 * A frame states only the largest size of its blocks, and one byte expands to at most 255.
 *
 * @see LZ4 Frame Format Description 1.6.4.
 */
function lz4BytesMax(data: Buffer): number {
  const ifFlag = (flag: number, bytes: number): number => (data.readUInt8(4) & flag ? bytes : 0)
  const blockBytesMax = 2 ** (8 + 2 * ((data.readUInt8(5) >> 4) & 7))
  let at = 7 + ifFlag(0x08, 8) + ifFlag(0x01, 4)
  let bytes = 0
  for (let header = data.readUInt32LE(at); header !== 0; header = data.readUInt32LE(at)) {
    const length = header & 0x7f_ff_ff_ff
    bytes += Math.min(blockBytesMax, 255 * length)
    at += 4 + length + ifFlag(0x10, 4)
  }
  // Another frame may follow.
  return bytes + 255 * (data.length - at)
}
