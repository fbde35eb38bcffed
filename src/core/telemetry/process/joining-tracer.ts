/**
 * The tracer of a Node.js process. It uses the application's OpenTelemetry SDK while one is
 * registered, which then supplies the IDs, samples and exports. Otherwise it uses a fallback.
 */
import type * as OpenTelemetry from '@opentelemetry/api'
import { currentContext } from '../context.ts'
import { isSampled, isUndecided, type Trace } from '../trace-context.ts'
import { isSpan, type Span, type SpanDetails, type Tracer } from '../tracer.ts'
import { LocalSpan, type SpanOrigin, type SpanOutput } from '../local-tracer.ts'
import type { SpanAttributes, SpanKind } from '../span.ts'
import { nodeClock } from '../../base/world/node.ts'
import { findRegistrations, type Registrations } from './application-sdk.ts'
import {
  ACTIVE_SPAN,
  createRemoteSpan,
  findSpanContext,
  hasValidIds,
  parseTraceState,
  ROOT_CONTEXT,
} from './sdk-context.ts'

/** The values of the API's `SpanKind`. */
const SDK_SPAN_KINDS: Readonly<Record<SpanKind, OpenTelemetry.SpanKind>> = {
  internal: 0,
  server: 1,
  client: 2,
  producer: 3,
  consumer: 4,
}

/** The API's `SpanStatusCode.ERROR`. A library leaves the status of a success unset. */
const SDK_STATUS_ERROR = 2

/** Creates a tracer that records only while the application has an SDK. */
export function applicationTracer(service: string): Tracer {
  return new JoiningTracer({ service, clock: nodeClock, onSpan: undefined }, undefined)
}

/** Returns the span in which the application calls the client: its active span, or else that of the current work. */
export function findCallerTrace(): Trace | undefined {
  const own = currentContext()?.trace
  const active = findSpanContext(findRegistrations()?.context?.active() ?? ROOT_CONTEXT)
  if (active === undefined || (own !== undefined && own.traceId !== active.traceId)) return own
  const { traceId, spanId, traceFlags } = active
  return { traceId, spanId, flags: traceFlags % 2 === 1 ? '01' : '00', traceBaggage: undefined }
}

/** Starts spans in the application's SDK, and also reports them to `output`. */
export class JoiningTracer implements Tracer {
  readonly #output: SpanOutput
  readonly #fallback: Tracer | undefined

  constructor(output: SpanOutput, fallback: Tracer | undefined) {
    this.#output = output
    this.#fallback = fallback
  }

  get isEnabled(): boolean {
    return this.#fallback !== undefined || findRegistrations()?.trace !== undefined
  }

  start(parent: Trace | undefined, details: SpanDetails): Span | undefined {
    const { trace: provider, context: manager } = findRegistrations() ?? {}
    if (provider === undefined) return this.#fallback?.start(parent, details)
    try {
      return this.#startInSdk(provider, manager, parent, details)
    } catch {
      // A sampler or span processor of the application threw. The work continues without a span.
      return undefined
    }
  }

  #startInSdk(
    provider: OpenTelemetry.TracerProvider,
    manager: Registrations['context'],
    parent: Trace | undefined,
    details: SpanDetails,
  ): Span | undefined {
    const context = chooseContext(manager, parent, details)
    const parentSpanId = findSpanContext(context)?.spanId
    const options = {
      // Sentry 11 would otherwise put all spans without a parent into one trace of the process.
      root: parentSpanId === undefined,
      kind: SDK_SPAN_KINDS[details.kind],
      attributes: { 'holdfast.service': this.#output.service, ...details.attributes },
      links: (details.links ?? []).map((link) => ({ context: { ...link, traceFlags: 1 } })),
    }
    const span = provider.getTracer('holdfast').startSpan(details.name, options, context)
    const started = span.spanContext()
    if (!hasValidIds(started)) return undefined
    const trace = {
      traceId: started.traceId,
      spanId: started.spanId,
      flags: started.traceFlags % 2 === 1 ? '01' : '00',
      traceBaggage: {
        tracestate: started.traceState?.serialize() || undefined,
        baggage: (details.ids?.traceBaggage ?? parent?.traceBaggage)?.baggage,
      },
    }
    return new SdkSpan(trace, { tracer: this, output: this.#output, details, parentSpanId }, span)
  }
}

/**
 * Returns the context whose span becomes the parent. The application's active span takes precedence
 * if it is in the same trace, because it is then the nearer ancestor.
 */
function chooseContext(
  manager: Registrations['context'],
  given: Trace | undefined,
  { isDetached = false, ids }: SpanDetails,
): OpenTelemetry.Context {
  const parent = given !== undefined && !isSpan(given) && isUndecided(given) ? undefined : given
  const context = isDetached ? ROOT_CONTEXT : (manager?.active() ?? ROOT_CONTEXT)
  const active = findSpanContext(context)
  if (active !== undefined && (parent === undefined || parent.traceId === active.traceId))
    return context
  if (parent === undefined) return context.deleteValue(ACTIVE_SPAN)
  if (parent instanceof SdkSpan) return context.setValue(ACTIVE_SPAN, parent.sdkSpan)
  const tracestate = (ids?.traceBaggage ?? parent.traceBaggage)?.tracestate
  const remote = createRemoteSpan({
    traceId: parent.traceId,
    spanId: parent.spanId,
    traceFlags: isSampled(parent) ? 1 : 0,
    isRemote: true,
    ...(tracestate === undefined ? undefined : { traceState: parseTraceState(tracestate) }),
  })
  return context.setValue(ACTIVE_SPAN, remote)
}

/** A span of the application's SDK. */
class SdkSpan extends LocalSpan {
  readonly sdkSpan: OpenTelemetry.Span

  constructor(trace: Trace, origin: SpanOrigin, sdkSpan: OpenTelemetry.Span) {
    super(trace, origin)
    this.sdkSpan = sdkSpan
  }

  activate<T>(work: () => T): T {
    const manager = findRegistrations()?.context
    if (manager === undefined) return work()
    return manager.with(manager.active().setValue(ACTIVE_SPAN, this.sdkSpan), work)
  }

  override end(errorType?: string, attributes: SpanAttributes = {}): void {
    if (!this.isRecording) return
    super.end(errorType, attributes)
    try {
      endSdkSpan(this.sdkSpan.setAttributes(attributes), errorType)
    } catch {
      // A span processor of the application threw.
    }
  }
}

function endSdkSpan(span: OpenTelemetry.Span, errorType: string | undefined): void {
  if (errorType !== undefined)
    span.setAttribute('error.type', errorType).setStatus({ code: SDK_STATUS_ERROR })
  span.end()
}
