/**
 * The span of an incoming request. Its name and attributes come from declarations, never from the
 * path, the headers or the body.
 *
 * @see https://opentelemetry.io/docs/specs/semconv/rpc/rpc-spans/
 */
import type { ServiceContext } from '../context/service-context.ts'
import { withBasePath } from '../model/http-api.ts'
import type { Span, SpanDetails } from '../../core/telemetry/tracer.ts'
import type { Trace } from '../../core/telemetry/trace-context.ts'
import { refusalOf, type Reply } from '../../core/http/problem-details.ts'
import type { Route } from './router.ts'

/** Starts the span of a request. An event delivery has none, because each of its events has one. */
export function startRequestSpan(
  { tracer, system }: ServiceContext,
  route: Route,
  parent: Trace | undefined,
  ids: Trace,
): Span | undefined {
  if (tracer?.isEnabled !== true || route.kind === 'events') return undefined
  const { name, attributes = {} } = describeRoute(route, system.http.basePath)
  return tracer.start(parent, { name, kind: 'server', attributes, ids })
}

function describeRoute(route: Route, basePath: string): Pick<SpanDetails, 'name' | 'attributes'> {
  if (route.kind !== 'operation') return { name: 'unknown route' }
  const { operation, qualifiedName, isPublic } = route
  if (!isPublic || operation.http === undefined) {
    const name = `${operation.contract}/${operation.name}`
    const attributes = {
      'rpc.system.name': 'holdfast',
      'rpc.method': name,
      'holdfast.operation': qualifiedName,
    }
    return { name, attributes }
  }
  const name = withBasePath(operation.http.route, basePath)
  const [method = '', path = ''] = name.split(' ')
  const attributes = {
    'http.request.method': method,
    'http.route': path,
    'holdfast.operation': qualifiedName,
  }
  return { name, attributes }
}

/** Ends the span of a request. Only a 5xx status is an error of the server. */
export function endRequestSpan(
  span: Span,
  reply: Reply | undefined,
  { caller, remainingMs }: { readonly caller: string; readonly remainingMs: number | undefined },
): void {
  if (reply === undefined) return span.end('_OTHER')
  const { status, code, isReplayed } = reply
  const refusal = refusalOf(reply)
  span.end(status >= 500 ? (code ?? String(status)) : undefined, {
    'http.response.status_code': status,
    'holdfast.caller': caller,
    ...(remainingMs === undefined ? undefined : { 'holdfast.deadline.remaining_ms': remainingMs }),
    ...(code === undefined ? undefined : { 'holdfast.code': code }),
    ...(refusal === undefined ? undefined : { 'holdfast.refusal': refusal }),
    ...(isReplayed ? { 'holdfast.replayed': true } : undefined),
  })
}
