/**
 * Encodes and decodes consumer acknowledgments, which carry the inbox's response back to the relay
 * through the broker.
 *
 * An acknowledgment has the same content as the response to an HTTP delivery. One that cannot be
 * decoded is ignored, so the relay times out and sends the message again.
 */
import type { WireResponse } from '../../base/world/index.ts'

/** Encodes a response as an acknowledgment. */
export function encodeConsumerAck({ status, headers, body }: WireResponse): Uint8Array {
  const text = new TextDecoder().decode(body)
  return new TextEncoder().encode(JSON.stringify({ status, headers, body: text }))
}

/** Decodes an acknowledgment, or returns `undefined` if the bytes are invalid. */
export function decodeConsumerAck(bytes: Uint8Array): WireResponse | undefined {
  try {
    const document: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
    if (typeof document !== 'object' || document === null) return undefined
    const { status, headers, body } = document as Readonly<Record<string, unknown>>
    if (typeof status !== 'number' || typeof body !== 'string') return undefined
    return { status, headers: pickStringHeaders(headers), body: new TextEncoder().encode(body) }
  } catch {
    // Holdfast did not write these bytes, so the relay must not trust them.
    return undefined
  }
}

function pickStringHeaders(headers: unknown): Readonly<Record<string, string>> {
  if (typeof headers !== 'object' || headers === null) return {}
  return Object.fromEntries(
    Object.entries(headers).filter((each): each is [string, string] => typeof each[1] === 'string'),
  )
}
