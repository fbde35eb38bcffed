/**
 * The spans of an outgoing call: one for the call, and a child for each attempt.
 *
 * Only attempts are `client` spans, and the callee's span is a child of the attempt that it
 * received. A call that the cache or the fallback serves may have no attempt.
 */
import { isSampled, type Trace } from '../../core/telemetry/trace-context.ts'
import type { Span } from '../../core/telemetry/tracer.ts'
import type { SpanAttributes } from '../../core/telemetry/span.ts'
import type { CallResult, EdgeRuntime, Interceptor } from './types.ts'
import { devHooks } from '../../core/base/world/dev-hooks.ts'

/** Starts the span of a call. It leaves the span ID of `ids` for the first attempt. */
export function startCallSpan(
  { caller: { tracer }, reference, name }: EdgeRuntime,
  parent: Trace | undefined,
  ids: Trace,
): Span | undefined {
  if (tracer?.isEnabled !== true) return undefined
  return tracer.start(parent, {
    name: `call ${reference.target}.${reference.operation.name}`,
    kind: 'internal',
    attributes: { 'holdfast.edge': name },
    ids: { traceId: ids.traceId },
  })
}

/** Ends the span of a call with the result that the caller saw. */
export function endCallSpan(span: Span, result: CallResult | undefined): void {
  if (result === undefined) return span.end('_OTHER')
  if (result.kind === 'ok') devHooks.onValues?.(span, { output: result.value })
  if (result.kind === 'refused') devHooks.onValues?.(span, { output: result.refusal })
  const degraded = result.kind === 'ok' ? result.degraded : undefined
  span.end('error' in result ? result.error.code : undefined, {
    ...describeResult(result),
    'holdfast.attempts': result.attempts,
    ...(degraded === undefined ? undefined : { 'holdfast.degraded': degraded }),
  })
}

/** Records each attempt of a sampled call, including those that a policy rejects locally. */
export function attemptSpanStage({
  caller,
  reference,
  name,
}: EdgeRuntime): Interceptor | undefined {
  if (caller.tracer === undefined) return undefined
  const method = `${reference.target}/${reference.operation.name}`
  return {
    onRequest: (call) => {
      const { span, attempt, trace } = call
      if (span === undefined || !isSampled(span)) return undefined
      call.attemptSpan = span.child({
        name: method,
        kind: 'client',
        attributes: {
          'rpc.system.name': 'holdfast',
          'rpc.method': method,
          'service.peer.name': reference.target,
          'http.request.resend_count': attempt - 1,
          'holdfast.edge': name,
          'holdfast.attempt': attempt,
          'holdfast.deadline.remaining_ms': Math.max(0, Math.floor(call.untilMs - call.nowMs)),
        },
        ids: attempt === 1 ? { spanId: trace.spanId } : {},
        isDetached: true,
      })
      return undefined
    },
    onResponse: ({ attemptSpan, origin }, result) => {
      if (attemptSpan !== undefined) endAttemptSpan(attemptSpan, result, origin)
      return undefined
    },
  }
}

function endAttemptSpan(span: Span, result: CallResult | undefined, origin: string): void {
  if (result === undefined) return span.end('_OTHER')
  const url = URL.parse(origin)
  // An attempt that lost to a hedge, or whose caller left, says nothing about the callee.
  const isCanceled = 'error' in result && result.class === 'cancelled'
  span.end('error' in result && !isCanceled ? result.error.code : undefined, {
    ...describeResult(result),
    ...(isCanceled ? { 'holdfast.canceled': true } : undefined),
    ...(url === null ? undefined : { 'server.address': url.hostname }),
    ...(url === null || url.port === '' ? undefined : { 'server.port': Number(url.port) }),
  })
}

function describeResult(result: CallResult): SpanAttributes {
  return {
    'holdfast.outcome': result.kind,
    ...(result.kind === 'refused' ? { 'holdfast.refusal': result.refusal.code } : undefined),
  }
}
