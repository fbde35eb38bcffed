/**
 * Resends a request until admission control accepts it. On a slow machine a service may shed load,
 * which is correct but irrelevant to these tests.
 */
import type { ParsedResponse, RequestOptions, TestServer } from '../../support/test-server.ts'

/** A service that still sheds the request after this many attempts is broken. */
const MAX_ATTEMPTS = 500

/** Returns the response to the first attempt that was admitted. */
export async function sendUntilAdmitted(
  shop: TestServer,
  request: RequestOptions,
): Promise<ParsedResponse> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const response = await shop.send(request)
    if (response.json['code'] !== 'HF_OVERLOADED') return response
  }
  throw new Error(`The request was still shed after ${MAX_ATTEMPTS} attempts.`)
}
