/**
 * Requests for tests that use a `Network` directly.
 */
import type { OutgoingRequest } from '../../src/core/base/world/network.ts'

/** Builds a request with defaults that the test can override. */
export function outgoingRequest(overrides: Partial<OutgoingRequest> = {}): OutgoingRequest {
  return {
    method: 'POST',
    path: '/payments/authorize',
    headers: { 'content-type': 'application/json', 'x-mine': 'a b' },
    body: Buffer.from('{"cents":5}'),
    signal: new AbortController().signal,
    responseBytesMax: 10_000_000,
    ...overrides,
  }
}
