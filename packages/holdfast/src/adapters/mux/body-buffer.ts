/**
 * The pieces of a body, kept until the last one has come.
 *
 * Intuition: a piece lies in the chunk that was read, and as long as it is kept, so is all of that. Who sends a
 * byte in each frame, and 64 KB that mean nothing behind it, would have us keep 64 KB for a byte. So a piece stays
 * where it lies only if it fills much of its chunk. Others are copied, and joined with those before them that are
 * no longer: so there are few, and no byte is copied often.
 *
 * Invariants:
 *   G1. What is kept is at most `SPARE_MAX` times as long as the body so far, and a little for each piece.
 *   G2. Of n bytes that come one by one there are never more than log n + 1 pieces.
 */

/** How much longer than a piece the memory may be in which it lies. */
const SPARE_MAX = 4

/** Adds a piece to those that came before. */
export function gather(pieces: Buffer[], piece: Buffer): void {
  if (piece.length * SPARE_MAX >= piece.buffer.byteLength) {
    pieces.push(piece)
    return
  }
  let joined = Buffer.from(piece)
  for (;;) {
    const last = pieces.at(-1)
    if (last === undefined || last.length > joined.length) break
    pieces.pop()
    joined = Buffer.concat([last, joined])
  }
  pieces.push(joined)
}
