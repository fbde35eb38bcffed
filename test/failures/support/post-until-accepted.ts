/**
 * A simulated client that resends a request until it succeeds.
 */
import type { WorkloadContext } from 'holdfast-dev/sim'

/** Enough attempts to outlast any fault phase. Exceeding it fails the test. */
const MAX_ATTEMPTS = 500

/** The path and content of a POST request. */
export interface PostRequest {
  readonly path: string
  readonly body: unknown
  readonly headers?: Readonly<Record<string, string>>
}

/** Sends a POST request until the response status is below 300. */
export async function postUntilAccepted(
  world: WorkloadContext,
  service: string,
  request: PostRequest,
): Promise<void> {
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
    const response = await world
      .request(service, { method: 'POST', deadline: '1s', ...request })
      .catch(() => undefined)
    if (response !== undefined && response.status < 300) return
    await world.sleep('200ms')
  }
  throw new Error(`${request.path} was not accepted after ${MAX_ATTEMPTS} attempts.`)
}
