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
import type { Reply } from '../../protocol/problem-details.ts'
import { runPreparePhase, toPrepareError } from '../prepare-phase.ts'
import { type RequestContext, runForRequest, type ServerContext } from '../types.ts'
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
  const request = {
    ...incoming,
    deadline: Deadline.in(server.serviceContext.world.clock, timeoutMs),
  }
  async function* open(timed: TimedSignal): AsyncGenerator<Uint8Array> {
    if (incoming.request.method === 'HEAD') return undefined
    if (typeof body !== 'function') return yield* toBytes([body], size)
    const handler = { prepare: async (context: never) => body(context) }
    // The prepare phase returns the result of `body`.
    const chunks = (await runPreparePhase(server, { ...request, timed }, handler)) as Chunks
    destroyOnAbort(chunks, timed.signal)
    return yield* toBytes(chunks, size)
  }
  const stream = await runForRequest(request, () =>
    BodyStream.open(server, incoming, { kind: 'downloads', timeoutMs, open }),
  )
  return { ...reply, headers, body: new Uint8Array(), stream }
}

/** An iterator cannot be stopped while it waits, so a silent stream of Node.js would stay open. */
function destroyOnAbort(chunks: Chunks & { destroy?(): unknown }, signal: AbortSignal): void {
  if (signal.aborted) chunks.destroy?.()
  else signal.addEventListener('abort', () => chunks.destroy?.())
}

async function* toBytes(
  chunks: Chunks | readonly (Uint8Array | string)[],
  size: number | undefined,
): AsyncGenerator<Uint8Array> {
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
