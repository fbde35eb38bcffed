/**
 * Buffers the chunks of a body until it is complete, with bounded memory overhead.
 *
 * A chunk is a view into a socket read buffer and keeps that whole buffer alive. A peer that sends
 * one body byte followed by 64 KB of padding could therefore pin 64 KB per byte. A chunk is kept as
 * a view only if it covers a large part of its buffer. Other chunks are copied and merged with
 * preceding chunks of equal or smaller size, so the list stays short and no byte is copied often.
 *
 * Invariants:
 *   G1. Retained memory is at most `OVERHEAD_FACTOR_MAX` times the body received so far, plus a
 *       small amount per chunk.
 *   G2. If n bytes arrive one at a time, the list never has more than log n + 1 chunks.
 */

/** The maximum ratio of the underlying buffer's size to the chunk's size. */
const OVERHEAD_FACTOR_MAX = 4

/** Appends a chunk to the list, copying it if it would pin too much memory. */
export function appendChunk(chunks: Buffer[], chunk: Buffer): void {
  if (chunk.length * OVERHEAD_FACTOR_MAX >= chunk.buffer.byteLength) {
    chunks.push(chunk)
    return
  }
  let merged = Buffer.from(chunk)
  for (;;) {
    const last = chunks.at(-1)
    if (last === undefined || last.length > merged.length) break
    chunks.pop()
    merged = Buffer.concat([last, merged])
  }
  chunks.push(merged)
}
