/**
 * Gives one piece of background work, such as a run of a schedule, its own trace.
 */
import {
  type BackgroundKind,
  type OperationContext,
  runInContext,
} from '../../telemetry/context.ts'
import { type ErrorDetails, reportError } from '../../telemetry/report-error.ts'
import type { FailedWork } from '../../telemetry/events.ts'
import { isSampled, newTrace, type Trace } from '../../telemetry/trace-context.ts'
import type { Span } from '../../telemetry/tracer.ts'
import type { SpanAttributes, SpanLink } from '../../telemetry/span.ts'
import type { Runtime } from '../runtime.ts'

/** Describes the work. The fields of `OperationContext` apply to everything that it calls. */
export interface BackgroundOperationOptions extends Pick<
  OperationContext,
  'deadline' | 'criticality' | 'lease' | 'principal' | 'tenant' | 'workRow'
> {
  readonly kind: BackgroundKind
  /** The name in logs and metrics, such as `ledger@report`. */
  readonly operation: string
  readonly spanName: string
  readonly attributes?: SpanAttributes
  /** The span that has asked for the work, in another trace. A batch has several. */
  readonly link?: Trace | Trace[] | undefined
  /** Names the work in the reports of its errors. */
  readonly work?: FailedWork
}

/** Work that no request has caused, from its start until `end`. */
export interface BackgroundOperation {
  readonly traceId: string
  /** Runs a function as part of the operation. */
  run<T>(work: () => T): T
  /** Reports an error under the operation's name and trace. */
  report(error: unknown, details?: ErrorDetails): void
  /** Ends the span, as failed if there is an error type. Only the first call counts. */
  end(errorType?: string): void
}

const NO_LINKS: readonly Trace[] = []

/** Starts a span that has no parent, even if the caller is inside another one. */
export function startBackgroundOperation(
  runtime: Runtime,
  { kind, spanName, attributes, link, work, workRow, ...fields }: BackgroundOperationOptions,
): BackgroundOperation {
  const { operation } = fields
  const links = runtime.tracer === undefined ? NO_LINKS : [link ?? []].flat()
  const ids = newTrace(runtime.world.random)
  const span = runtime.tracer?.start(undefined, {
    name: spanName,
    kind: 'internal',
    attributes: { 'holdfast.operation': operation, ...attributes },
    links: links.map(toLink),
    ids,
    isDetached: true,
  })
  // Viewers follow a link in only one direction, so the other trace gets a span that links back.
  const backLinks =
    span &&
    links.filter(isSampled).map((each) =>
      runtime.tracer?.start(each, {
        name: `attempt of ${spanName}`,
        kind: 'internal',
        attributes: { ...attributes },
        links: isSampled(span) ? [toLink(span)] : [],
        isDetached: true,
      }),
    )
  const context = { ...fields, background: { kind }, trace: span ?? ids, workRow }
  return new StartedOperation(runtime, context, work, span && [span, ...(backLinks ?? [])])
}

/** See attempts-keep-no-literals in `queue/item-slot.ts`. */
class StartedOperation implements BackgroundOperation {
  readonly #runtime: Runtime
  readonly #context: OperationContext
  readonly #work: FailedWork | undefined
  readonly #spans: readonly (Span | undefined)[] | undefined

  constructor(
    runtime: Runtime,
    context: OperationContext,
    work: FailedWork | undefined,
    spans: readonly (Span | undefined)[] | undefined,
  ) {
    this.#runtime = runtime
    this.#context = { ...context }
    this.#work = work
    this.#spans = spans
  }

  get traceId(): string {
    return this.#context.trace.traceId
  }

  run<T>(part: () => T): T {
    return runInContext(this.#context, part)
  }

  report(error: unknown, details?: ErrorDetails): void {
    const all = { work: this.#work, ...details, traceId: this.traceId }
    this.run(() => reportError(this.#runtime, this.#context.operation, error, all))
  }

  end(errorType?: string): void {
    this.#spans?.forEach((each) => each?.end(errorType))
  }
}

function toLink({ traceId, spanId }: Trace): SpanLink {
  return { traceId, spanId }
}
