/**
 * Builds the response of a download, after its handler's transaction has ended.
 */
import { HoldfastError } from '../../../base/errors/index.ts'
import { Deadline } from '../../../base/time/index.ts'
import type { TimedSignal } from '../../../base/world/index.ts'
import {
  type Chunks,
  describeUnknownOption,
  type Download,
  type Streaming,
} from '../../../model/index.ts'
import { header } from '../../protocol/headers.ts'
import type { Reply } from '../../protocol/problem-details.ts'
import { runPreparePhase, toPrepareError } from '../prepare-phase.ts'
import { type RequestContext, runForTransfer, type ServerContext } from '../types.ts'
import { BodyStream } from './body-stream.ts'

/** Larger chunks are split, so that a slow client is not mistaken for one that has stalled. */
const CHUNK_BYTES_MAX = 262_144

/** A file that a user has uploaded must not run as a page of the API's origin. */
const SAFE_HEADERS = { 'x-content-type-options': 'nosniff', 'content-security-policy': 'sandbox' }

/** Adds the handler's `Download` to a reply that has its headers and cookies. */
export async function sendDownload(
  server: ServerContext,
  incoming: RequestContext,
  { contentType: declaredType, timeoutMs }: Extract<Streaming, { kind: 'download' }>,
  reply: Reply,
): Promise<Reply> {
  const { body, fileName, ...given } = checkDownload(incoming.streamed)
  const { contentType = declaredType ?? 'application/octet-stream' } = given
  const { size = typeof body === 'function' ? undefined : Buffer.byteLength(body) } = given
  if (!/^[\x20-\x7e]{3,255}$/.test(contentType)) throw invalidDownload('has an invalid contentType')
  const headers: Record<string, string> = {
    ...SAFE_HEADERS,
    ...reply.headers,
    'content-type': contentType,
  }
  if (fileName !== undefined) headers['content-disposition'] = formatAttachment(fileName)
  if (size !== undefined) headers['content-length'] = String(size)
  else if (incoming.unrestricted.httpVersion === '1.0') throw unframedError()
  const request = {
    ...incoming,
    deadline: Deadline.in(server.serviceContext.world.clock, timeoutMs),
  }
  let isSentUnmarked = false
  async function* open(timed: TimedSignal): AsyncGenerator<Uint8Array> {
    if (incoming.request.method === 'HEAD') return
    request.timed = timed
    const handler = {
      prepare: async (context: never) => (typeof body === 'function' ? body(context) : [body]),
    }
    // The prepare phase returns the result of `body`.
    const chunks = (await runPreparePhase(server, request, handler)) as Chunks
    const isMisleading = (): boolean => isSentUnmarked && request.degraded !== undefined
    for await (const bytes of toBytes(stopOnAbort(chunks, timed.signal), size)) {
      if (isMisleading()) break
      yield bytes
    }
    if (isMisleading()) throw lateDegradationError()
  }
  const stream = await runForTransfer(request, () =>
    BodyStream.open(server, incoming, { kind: 'downloads', timeoutMs, open }),
  )
  incoming.degraded = request.degraded
  if (request.degraded === undefined) isSentUnmarked = true
  else headers[header.degraded] = request.degraded
  return { ...reply, headers, body: new Uint8Array(), stream }
}

/** An iterator cannot be stopped while it waits, so a silent stream would stay open. */
function stopOnAbort(chunks: Chunks & { destroy?(): unknown }, signal: AbortSignal): Chunks {
  if (chunks instanceof ReadableStream) return chunks.pipeThrough(new TransformStream(), { signal })
  if (signal.aborted) chunks.destroy?.()
  else signal.addEventListener('abort', () => chunks.destroy?.())
  return chunks
}

async function* toBytes(chunks: Chunks, size: number | undefined): AsyncGenerator<Uint8Array> {
  let total = 0
  // The last byte waits for the end of the source, because it tells the client that all is well.
  let last: Uint8Array | undefined
  try {
    for await (const chunk of chunks) {
      let bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk
      if (!ArrayBuffer.isView(bytes))
        throw invalidDownload('has a chunk that is neither text nor bytes')
      total += bytes.length
      if (total > (size ?? Infinity)) break
      if (total === size && bytes.length > 0)
        [bytes, last] = [bytes.subarray(0, -1), bytes.subarray(-1)]
      for (let at = 0; at < bytes.length; at += CHUNK_BYTES_MAX)
        yield bytes.subarray(at, at + CHUNK_BYTES_MAX)
    }
  } catch (error) {
    throw toPrepareError(error, 'the body of the download threw')
  }
  if (total !== (size ?? total))
    throw invalidDownload(`declares a size of ${size}, but produced ${total} bytes`)
  if (last !== undefined) yield last
}

function checkDownload(result: unknown): Download<never> {
  const download: Download<never> = Object(result)
  const { body, size = 0 } = download
  if (typeof body !== 'function' && typeof body !== 'string' && !ArrayBuffer.isView(body))
    throw invalidDownload('needs a `body` that is text, bytes, or a function that returns a stream')
  if (!Number.isSafeInteger(size) || size < 0)
    throw invalidDownload('needs a `size` that is a number of bytes')
  const unknown = describeUnknownOption(download, ['body', 'contentType', 'fileName', 'size'])
  if (unknown !== undefined) throw invalidDownload(`is invalid: ${unknown}`)
  return download
}

/** See RFC 6266. The plain name is for clients that do not read the encoded one. */
function formatAttachment(fileName: string): string {
  const name = fileName
    .slice(-255)
    .toWellFormed()
    .replaceAll(/[/\\\p{Cc}]/gu, '_')
  const encoded = encodeURIComponent(name).replaceAll(
    /['()*]/g,
    (each) => `%${each.charCodeAt(0).toString(16)}`,
  )
  return `attachment; filename="${name.replaceAll(/[^\w .-]/g, '_')}"; filename*=UTF-8''${encoded}`
}

function invalidDownload(problem: string): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', { detail: `the download ${problem}` })
}

function unframedError(): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: 'over HTTP/1.0, a download of unknown size would look complete even if it failed',
    fix: 'Use HTTP/1.1. In nginx, set `proxy_http_version 1.1`.',
  })
}

function lateDegradationError(): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: 'a call returned stale data or a fallback, too late to mark the download as degraded',
    fix: 'Make the call before the first chunk.',
  })
}
