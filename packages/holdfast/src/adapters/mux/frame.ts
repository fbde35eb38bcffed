/**
 * Frame types, frame layout and limits of the mux protocol.
 *
 * A frame is an 8-byte header followed by a payload. The header holds the payload length (3 bytes),
 * the type (1 byte) and the stream ID (4 bytes). Each stream carries one call. The client chooses
 * stream IDs in increasing order, and stream 0 refers to the connection itself.
 *
 * Invariants:
 *   F1. No payload exceeds `PAYLOAD_BYTES_MAX`, so an untrusted peer cannot force a large
 *       allocation.
 *
 * Streams, windows and GOAWAY follow HTTP/2 (RFC 9113). Header compression is omitted, because it
 * keeps state across frames and has been a frequent target of attacks.
 * `docs/reference/mux-protocol.md` specifies the format.
 */

/** The protocol name and version sent in the `Upgrade` header. */
export const PROTOCOL = 'holdfast-mux/1'

/** The path to which the client sends the upgrade request. */
export const MUX_PATH = '/holdfast/mux'

/** The size of a frame header, which holds the length, type and stream ID. */
export const FRAME_HEADER_BYTES = 8

/** The maximum payload size, which fits the largest head and one full body chunk. */
export const PAYLOAD_BYTES_MAX = 32_768

/** The maximum size of a request or response head, similar to the limit in `node:http`. */
export const HEAD_BYTES_MAX = 16_000

/**
 * The maximum number of body bytes per frame. Large bodies are split so that other streams can
 * interleave.
 */
export const CHUNK_BYTES_MAX = 16_384

/** The highest stream ID and the largest window size. */
export const UINT31_MAX: number = 2 ** 31 - 1

/** The frame types. `end` is a flag that is set on the last frame of a request or response. */
export const frame = {
  padding: 0,
  settings: 1,
  request: 2,
  response: 3,
  data: 4,
  rstStream: 5,
  windowUpdate: 6,
  ping: 7,
  pong: 8,
  goaway: 9,
  end: 0x80,
} as const

/** The error codes of RST_STREAM. Only `refusedStream` guarantees that nothing was executed. */
export const resetCode = { cancel: 0, refusedStream: 1, internalError: 2 } as const

/** The error codes of GOAWAY. */
export const goawayCode = { noError: 0, protocolError: 1 } as const

/** The limits that each peer advertises in its first frame. */
export interface Settings {
  /** The maximum number of concurrent streams. */
  readonly streamsMax: number
  /** The maximum number of bytes of one body that may be sent but not yet consumed. */
  readonly streamWindow: number
  /** The maximum number of bytes, across all bodies, that may be sent but not yet consumed. */
  readonly connectionWindow: number
}

/**
 * The size of a SETTINGS payload, at 4 bytes per setting. Extra bytes are reserved for later
 * versions and ignored.
 */
export const SETTINGS_BYTES = 12

/** A protocol violation by the peer. The connection closes with this message as the reason. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError'
}

/** Throws a `ProtocolError` with the given message. */
export function throwProtocolError(detail: string): never {
  throw new ProtocolError(detail)
}
