/**
 * Builds and parses raw mux frames, including invalid ones that Holdfast would never send.
 */

/** Encodes one frame. */
export function encodeFrame(
  type: number,
  stream: number,
  payload: Uint8Array | string = '',
): Buffer {
  const body = Buffer.from(payload)
  const head = Buffer.alloc(8)
  head.writeUIntBE(body.length, 0, 3)
  head[3] = type
  head.writeUInt32BE(stream, 4)
  return Buffer.concat([head, body])
}

/** Encodes unsigned 32-bit integers in big-endian order. */
export function encodeUint32s(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length)
  for (const [index, value] of values.entries()) bytes.writeUInt32BE(value, 4 * index)
  return bytes
}

/** Encodes a length-prefixed header block followed by a body. */
export function encodeMessage(head: string, body = ''): Buffer {
  const length = Buffer.alloc(2)
  length.writeUInt16BE(head.length)
  return Buffer.concat([length, Buffer.from(head, 'latin1'), Buffer.from(body)])
}

/** The settings frame that each end sends first. */
export const settingsFrame: Buffer = encodeFrame(1, 0, encodeUint32s(100, 65_536, 1_048_576))

/** Splits the bytes into frames. */
export function parseFrames(
  bytes: Buffer,
): readonly { readonly type: number; readonly stream: number; readonly payload: Buffer }[] {
  const found = []
  for (let offset = 0; offset + 8 <= bytes.length;) {
    const end = offset + 8 + bytes.readUIntBE(offset, 3)
    const [type = 0, stream] = [bytes[offset + 3], bytes.readUInt32BE(offset + 4)]
    found.push({ type, stream, payload: bytes.subarray(offset + 8, end) })
    offset = end
  }
  return found
}
