/**
 * Builds the response of a download, after its handler's transaction has ended.
 */
import { hash } from 'node:crypto'
import { type PointInTime, toEpochMs } from '../../../core/base/time/point-in-time.ts'
import { toDate } from '../../../core/base/world/timestamp.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { Deadline } from '../../../core/base/time/deadline.ts'
import type { TimedSignal } from '../../../core/base/world/wait.ts'
import type {
  ByteRange,
  Chunks,
  Download,
  Streaming,
} from '../../../calls/model/streamed-output.ts'
import { describeUnknownOption } from '../../../core/model/options.ts'
import { header } from '../../../core/http/headers.ts'
import { problemReply, type Reply } from '../../../core/http/problem-details.ts'
import { runPreparePhase, toPrepareError } from '../prepare-phase.ts'
import { type RequestContext, runForTransfer, type ServerContext } from '../types.ts'
import { BodyStream } from './body-stream.ts'
import { isNotModified, selectRange } from './conditional.ts'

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
  const { body, fileName, lastModified, ...given } = checkDownload(incoming.streamed)
  const { contentType = declaredType ?? 'application/octet-stream' } = given
  const { size = typeof body === 'function' ? undefined : Buffer.byteLength(body) } = given
  if (!/^[\x20-\x7e]{3,255}$/.test(contentType)) throw invalidDownload('has an invalid contentType')
  const headers: Record<string, string> = {
    ...SAFE_HEADERS,
    ...reply.headers,
    'content-type': contentType,
  }
  if (fileName !== undefined) headers['content-disposition'] = formatAttachment(fileName)
  if (given.etag !== undefined)
    headers['etag'] = given.etag.endsWith('"') ? given.etag : `"${given.etag}"`
  if (typeof body !== 'function') headers['etag'] ??= `"${hash('sha256', body, 'base64url')}"`
  if (lastModified !== undefined) {
    headers['last-modified'] = formatLastModified(lastModified)
    // A cache would otherwise guess a lifetime from that date, and serve an old file without asking.
    headers['cache-control'] ??= 'private, no-cache'
  }
  const { method, headers: sent } = incoming.unrestricted
  const empty = { ...reply, headers, body: new Uint8Array() }
  if ((method === 'GET' || method === 'HEAD') && isNotModified(sent, headers))
    return { ...empty, status: 304 }
  const range =
    method === 'GET' && size !== undefined ? selectRange(sent, headers, size) : undefined
  if (range === 'unsatisfiable') return unsatisfiableReply(incoming, size)
  if (range !== undefined) headers['content-range'] = `bytes ${range.start}-${range.end}/${size}`
  const length = range === undefined ? size : range.end - range.start + 1
  if (length !== undefined)
    Object.assign(headers, { 'content-length': String(length), 'accept-ranges': 'bytes' })
  else if (incoming.unrestricted.httpVersion === '1.0') throw unframedError()
  const request = {
    ...incoming,
    deadline: Deadline.in(server.serviceContext.world.clock, timeoutMs),
  }
  let isSentUnmarked = false
  async function* open(timed: TimedSignal): AsyncGenerator<Uint8Array> {
    if (incoming.request.method === 'HEAD') return
    request.timed = timed
    let isRangeRead = false
    const get = (): typeof range => ((isRangeRead = true), range)
    const prepare = async (context: never): Promise<unknown> =>
      typeof body === 'function' ? body(Object.defineProperty(context, 'range', { get })) : [body]
    // The prepare phase returns the result of `body`.
    const source = stopOnAbort(
      (await runPreparePhase(server, request, { prepare })) as Chunks,
      timed.signal,
    )
    const chunks = typeof range === 'object' ? slice(source, range, () => isRangeRead) : source
    const isMisleading = (): boolean => isSentUnmarked && request.degraded !== undefined
    for await (const bytes of toBytes(chunks, length)) {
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
  return { ...empty, status: range === undefined ? reply.status : 206, stream }
}

/** A generator reads its `range` only once it has started, so `isSliced` is asked at its first chunk. */
async function* slice(chunks: Chunks, { start, end }: ByteRange, isSliced: () => boolean): Chunks {
  let offset = 0
  let passesAll: boolean | undefined
  for await (const chunk of chunks) {
    if ((passesAll ??= isSliced())) {
      yield chunk
      continue
    }
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk
    yield bytes.subarray(Math.max(0, start - offset), end + 1 - offset)
    offset += bytes.length
    if (offset > end) return
  }
}

function unsatisfiableReply({ trace }: RequestContext, size: number | undefined): Reply {
  const detail = `the range begins after the end of the file, which has ${size} bytes`
  const reply = problemReply(new HoldfastError('HF_RANGE_UNSATISFIABLE', { detail }), trace.traceId)
  reply.headers['content-range'] = `bytes */${size}`
  return reply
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

function formatLastModified(time: PointInTime): string {
  const ms = toEpochMs(time, (detail) =>
    invalidDownload(`has an invalid \`lastModified\`: ${detail}`),
  )
  if (Number.isNaN(ms)) throw invalidDownload('needs a `lastModified` that is a valid Date')
  return toDate(ms).toUTCString()
}

function checkDownload(result: unknown): Download<never> {
  const download: Download<never> = Object(result)
  const { body, size = 0, etag = '' } = download
  if (typeof body !== 'function' && typeof body !== 'string' && !ArrayBuffer.isView(body))
    throw invalidDownload('needs a `body` that is text, bytes, or a function that returns a stream')
  if (!Number.isSafeInteger(size) || size < 0)
    throw invalidDownload('needs a `size` that is a number of bytes')
  if (!/^(?:[!#-~]{0,255}|(?:W\/)?"[!#-~]{0,255}")$/.test(etag))
    throw invalidDownload('needs an `etag` of at most 255 ASCII characters, without spaces')
  const known = ['body', 'contentType', 'fileName', 'size', 'etag', 'lastModified']
  const unknown = describeUnknownOption(download, known)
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
