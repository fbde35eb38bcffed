/**
 * Runs the handler of a `rawRoute`, which takes a standard `Request` and returns a `Response`.
 *
 * Invariants:
 *   raw-bodies-are-bounded: The handler sees the body only within the limit for all bodies, and the response is bounded
 *     too.
 *   raw-routes-see-trusted-address: `X-Forwarded-For` has only the address that Holdfast trusts, because libraries
 *     limit rates by it.
 *   raw-failures-have-unknown-effect: The handler may have written anything, so every failure has an unknown effect.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Handler } from '../../../core/model/handler.ts'
import { isRawRoute } from '../../../calls/model/streamed-routes.ts'
import { header } from '../../../core/http/headers.ts'
import type { Reply } from '../../../core/http/problem-details.ts'
import { malformedError } from '../body.ts'
import { runPreparePhase } from '../prepare-phase.ts'
import type { RequestContext, ServerContext } from '../types.ts'

const RESPONSE_BYTES_MAX = 8 * 1_048_576

/** These describe the connection, or are written by the server. */
const DROPPED =
  /^(?:connection|keep-alive|transfer-encoding|trailer|upgrade|content-length|set-cookie)$/

/** True if the request is for a raw route. */
export function isOnRawRoute({ route }: RequestContext): boolean {
  return route.kind === 'operation' && isRawRoute(route.operation)
}

/** Returns the request for the handler. @throws HF_REQUEST_MALFORMED (effect none) */
export function toRequest(incoming: RequestContext, body: Uint8Array): Request {
  const { method, path, headers: sent } = incoming.unrestricted
  const { host = 'localhost', 'x-forwarded-proto': protocol } = sent
  const url = URL.parse(`${protocol === 'https' ? 'https' : 'http'}://${host}${path}`)
  if (url === null || !/^[\w.:[\]-]+$/.test(host)) throw malformedError('the host is invalid')
  const headers = new Headers(Object.entries(sent).filter(([name]) => !name.startsWith(':')))
  headers.set('x-forwarded-for', incoming.publicAddress?.replace('/64', '') ?? 'unknown')
  return new Request(url, {
    method,
    headers,
    body: body.length === 0 || method === 'GET' || method === 'HEAD' ? null : Buffer.from(body),
    signal: incoming.timed?.signal ?? null,
  })
}

/** Runs the handler, and reads its response. */
export async function handleRawRoute(
  server: ServerContext,
  incoming: RequestContext,
  { run }: Handler<never, never, unknown>,
): Promise<Reply> {
  const { rawRequest: request } = incoming
  assert(request !== undefined, 'the `body` stage has built the request')
  incoming.hasCalledCommand = true
  const prepare = async (context: object): Promise<Reply> =>
    // The handler was declared for this context.
    toReply(await run(Object.assign(context, { request }) as never), request.signal)
  // The prepare phase returns the result of `prepare`.
  const reply = (await runPreparePhase(server, incoming, { prepare })) as Reply
  if (incoming.degraded !== undefined) reply.headers[header.degraded] = incoming.degraded
  return reply
}

async function toReply(response: unknown, signal: AbortSignal): Promise<Reply> {
  if (!(response instanceof Response)) throw invalidResponse('is not a `Response`')
  const { status, headers, body } = response
  if (headers.get('content-type')?.startsWith('text/event-stream') === true) {
    await body?.cancel()
    throw invalidResponse('is a stream of events. Declare it with `serverSentEvents`')
  }
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of body?.pipeThrough(new TransformStream(), { signal }) ?? []) {
    bytes += chunk.length
    if (bytes > RESPONSE_BYTES_MAX)
      throw invalidResponse(
        `has more than ${RESPONSE_BYTES_MAX} bytes. Declare it with \`download\``,
      )
    chunks.push(chunk)
  }
  return {
    status,
    headers: Object.fromEntries([...headers].filter(([name]) => !DROPPED.test(name))),
    cookies: headers.getSetCookie(),
    body: Buffer.concat(chunks),
    code: undefined,
    isReplayed: false,
  }
}

function invalidResponse(problem: string): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: `the result of the raw route ${problem}`,
  })
}
