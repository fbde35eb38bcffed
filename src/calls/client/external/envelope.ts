/**
 * Adapts the request of one attempt to an external service: its base path, its headers and its
 * idempotency header.
 */
import { ACCEPT_ENCODING } from '../../../core/base/world/decompress.ts'
import type { OutgoingRequest } from '../../../core/base/world/network.ts'
import { header } from '../../../core/http/headers.ts'
import { writeUnquotedKey } from '../../../core/http/idempotency-key.ts'
import type { CallContext, EdgeRuntime } from '../types.ts'

type Request = Omit<OutgoingRequest, 'abort' | 'signal' | 'responseBytesMax'>

/**
 * Headers sent to every external service. Some services default to XML, and some reject requests
 * without a user agent.
 */
const EXTERNAL_HEADERS = {
  accept: 'application/json',
  'accept-encoding': ACCEPT_ENCODING,
  'user-agent': 'holdfast',
}

/**
 * Returns the request as the external service receives it, apart from the credentials. The
 * `holdfast-*` headers, which describe our system, are withheld. If the service's address has a
 * path, that path moves from `call.origin` to the request.
 */
export function toExternalRequest(
  { reference: { operation, policy } }: EdgeRuntime,
  call: CallContext,
  request: Request,
): Request {
  const { basePath = '', idempotencyHeader } = operation.http ?? {}
  const [, origin = call.origin, path = ''] = /^(\w+:\/\/[^/]+)(\/.*?)\/?$/.exec(call.origin) ?? []
  call.origin = origin
  const isWithheld = (name: string): boolean =>
    name.startsWith('holdfast-') || (name === header.key && idempotencyHeader !== undefined)
  const { sent = [], withheld = [] } = Object.groupBy(Object.entries(request.headers), ([name]) =>
    isWithheld(name) ? 'withheld' : 'sent',
  )
  if (idempotencyHeader !== undefined && call.key !== undefined)
    sent.push([idempotencyHeader.toLowerCase(), writeUnquotedKey(call.key)])
  return {
    ...request,
    path: `${path === '' || path === '/' ? basePath : path}${request.path}`,
    headers: { ...Object.fromEntries(sent), ...EXTERNAL_HEADERS, ...call.encoded?.headers },
    withheldHeaders: Object.fromEntries(withheld),
    external: { deadlineMs: policy.deadlineMs },
  }
}
