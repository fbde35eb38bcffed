/** The body that the client and the servers exchange. */
import assert from 'node:assert/strict'

/** The size of the body. */
export const BYTES: number = 2 ** 30

const CHUNK = Buffer.alloc(2 ** 16, 'x')

/** Yields the body. */
export async function* generateBytes(): AsyncGenerator<Uint8Array> {
  for (let sent = 0; sent < BYTES; sent += CHUNK.length) yield CHUNK
}

/** Reads the body. @throws if it has another size */
export async function countBytes(chunks: AsyncIterable<Uint8Array>): Promise<number> {
  let bytes = 0
  for await (const { length } of chunks) bytes += length
  assert.equal(bytes, BYTES)
  return bytes
}
