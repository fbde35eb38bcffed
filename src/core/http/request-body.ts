/**
 * Reads the body of a standard `Request` within a limit, and creates the errors for a body that cannot be read.
 */
import { HoldfastError } from '../base/errors/error.ts'

/** Returns the whole body. @throws HF_BODY_TOO_LARGE, and the errors of `fetchChunks` */
export async function fetchBody(
  request: Request,
  bytesMax: number,
  ended: AbortSignal,
): Promise<Uint8Array<ArrayBuffer>> {
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of fetchChunks(request, ended)) {
    length += chunk.length
    if (length > bytesMax) throw tooLargeError(`received ${length} bytes`, bytesMax)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks, length)
}

/** Yields the body. @throws HF_REQUEST_MALFORMED if it has been read already, or if `ended` aborts first. */
export async function* fetchChunks(
  request: Request,
  ended: AbortSignal,
): AsyncGenerator<Uint8Array> {
  if (request.bodyUsed) throw alreadyReadError()
  if (ended.aborted) throw truncatedError(0)
  const reader = request.body?.getReader()
  ended.addEventListener('abort', () => void reader?.cancel().catch(() => {}), { once: true })
  for (let length = 0; ;) {
    const next = await reader?.read()
    if (ended.aborted) throw truncatedError(length)
    if (next?.value === undefined) return
    length += next.value.length
    yield next.value
  }
}

/** Creates the error for a body that other code has consumed. */
export function alreadyReadError(): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: 'the body has already been read',
    fix: "Mount Holdfast's handler before any middleware that parses bodies, or use the adapter for your framework.",
  })
}

/** Creates the error for a body that has not arrived completely. */
export function truncatedError(length: number): HoldfastError {
  const detail = `the body ended after ${length} bytes`
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail })
}

/** Creates an HF_BODY_TOO_LARGE error. */
export function tooLargeError(description: string, bytesMax: number): HoldfastError {
  return new HoldfastError('HF_BODY_TOO_LARGE', {
    detail: `${description}, but the limit is ${bytesMax}`,
  })
}
