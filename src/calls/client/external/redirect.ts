/**
 * Follows the redirects of an external service, within one attempt and its deadline.
 *
 * Invariants:
 *   redirects-stay-on-origin: Every request goes to the configured origin. Credentials, idempotency keys and bodies
 *     therefore never reach another host, and HTTPS is never downgraded.
 *   only-unprocessed-requests-are-resent: A request is sent again only after a 307 or 308, which say that it was not
 *     processed.
 *   redirected-command-may-have-run: After a 301, 302 or 303 a command may have run, so any later failure has the
 *     effect `unknown`.
 *
 * Source: RFC 9110, section 15.4.
 *
 * Rejected alternatives:
 *   - Following a redirect to another origin without credentials. The service could redirect to an
 *     internal host.
 *   - Changing POST to GET after a 301 or 302, as browsers do. The GET's 200 would confirm a
 *     command that never ran.
 */
import { voidSchema } from '../../../core/model/schema.ts'
import type { OutgoingRequest, WireResponse } from '../../../core/base/world/network.ts'
import type { EdgeRuntime, CallContext } from '../types.ts'
import { header } from '../../../core/http/headers.ts'
import type { ExternalOperation } from './layout.ts'

/** The number of redirects that one attempt follows. */
const MAX_REDIRECTS = 5

const REDIRECT_STATUSES = new Set([301, 302, 303, 307, 308])

/**
 * Sends the request, follows its redirects and returns the last response. It updates
 * `call.redirects` after each redirect, so the field is also accurate if a later request throws.
 */
export async function sendFollowingRedirects(
  runtime: EdgeRuntime,
  call: CallContext,
  first: OutgoingRequest,
): Promise<WireResponse> {
  const { origin } = call
  const { operation } = runtime.reference
  let request: OutgoingRequest = first
  let mayHaveActed = false
  for (let followed = 0; ; followed += 1) {
    const response = await runtime.caller.world.network.send(origin, request)
    const { status } = response
    if (!REDIRECT_STATUSES.has(status)) return response
    mayHaveActed ||= operation.kind === 'command' && !keepsMethod(status)
    const next: OutgoingRequest | string =
      followed === MAX_REDIRECTS
        ? `the limit of ${MAX_REDIRECTS} redirects was reached`
        : nextRequest(origin, request, response, operation)
    if (typeof next === 'string') {
      call.redirects = { mayHaveActed, notFollowed: next }
      return response
    }
    call.redirects = { mayHaveActed }
    request = next
  }
}

function keepsMethod(status: number): boolean {
  return status === 307 || status === 308
}

/** Returns the request that follows the redirect, or the reason not to follow it. */
function nextRequest(
  origin: string,
  previous: OutgoingRequest,
  { status, headers: { location } }: WireResponse,
  { output, http }: ExternalOperation,
): OutgoingRequest | string {
  const base = new URL(origin).origin
  const url = location ? URL.parse(location, `${base}${previous.path}`) : null
  if (url === null) return 'it has no valid Location header'
  if (`${url.protocol}//${url.host}` !== base) return 'it points to another origin'
  const { method, headers, body, signal, abort, responseBytesMax, external } = previous
  const common = { path: `${url.pathname}${url.search}`, signal, abort, responseBytesMax, external }
  if (keepsMethod(status)) return { ...common, method, headers, body }
  if (status !== 303 && method !== 'GET')
    return `it does not say whether the ${method} request was processed`
  // Without an output schema, any 2xx from the redirect's target would count as success, even that
  // of a login page.
  if (output === voidSchema)
    return 'the command has no output schema with which to verify the result'
  const keyHeader = http?.idempotencyHeader?.toLowerCase() ?? header.key
  const { [header.contentType]: _type, [keyHeader]: _key, ...remainingHeaders } = headers
  return { ...common, method: 'GET', headers: remainingHeaders, body: undefined }
}
