/**
 * Builds a service map from OpenTelemetry traces alone. The system does not have to use Holdfast.
 *
 * There are no declarations, so the map states no guarantees. Every value is measured and comes
 * with its sample count.
 *
 * A call is a `client` span, and its child `server` span identifies the callee. If either span is
 * missing, the edge uses the name known to the other side and records the gap in `missingEnd`.
 * Retries are taken from `http.request.resend_count` if the client sets it. Otherwise a call counts
 * as a retry if it starts after a failed call with the same parent on the same edge.
 *
 * Invariants:
 *   map-ignores-span-order: The map does not depend on the order of the spans in the file.
 *   observed-edges-are-bounded: At most `EDGES_MAX` edges are kept. Calls on any others are counted in `dropped`.
 *
 * @see https://opentelemetry.io/docs/specs/semconv/
 */
import { Histogram } from './histogram.ts'
import type { Percentiles } from './aggregate.ts'
import type { TraceExport, Span } from './otlp.ts'
import { isCall, peerOf, type EdgeSample, extractEdgeSamples } from './span-to-edge.ts'

/** An edge observed in traces, with its statistics. */
export interface ObservedTraceEdge extends Percentiles {
  readonly source: string
  readonly target: string
  readonly operation: string
  readonly kind: 'call' | 'event'
  /** The end that reported no span, or `undefined` if both ends did. */
  readonly missingEnd: 'source' | 'target' | undefined
  readonly failed: number
  /** The mean number of attempts per logical call, which is 1 if there were no retries. */
  readonly attemptsMean: number
}

/** A service map derived from traces. */
export interface TraceMap {
  readonly services: readonly string[]
  /** Sorted by count, in descending order. */
  readonly edges: readonly ObservedTraceEdge[]
  /** The maximum synchronous call depth and the services on that path. */
  readonly depth: { readonly calls: number; readonly path: readonly string[] }
  readonly traces: number
  readonly spans: number
  /** The number of spans without a valid id or timestamps. */
  readonly invalidSpans: number
  readonly dropped: number
}

const EDGES_MAX = 20_000

/** Builds a service map from a trace export. */
export function buildTraceMap({ spans, invalidSpans }: TraceExport): TraceMap {
  const ordered = spans.toSorted((a, b) => a.startMs - b.startMs || (a.id < b.id ? -1 : 1))
  const byId = new Map(ordered.map((each) => [each.id, each]))
  const statsByEdge = new Map<string, EdgeStats>()
  let dropped = 0
  for (const each of extractEdgeSamples(ordered, byId)) {
    const name = [each.kind, each.source, each.target, each.operation].join('\0')
    const known = statsByEdge.get(name)
    if (known === undefined && statsByEdge.size >= EDGES_MAX) dropped += 1
    else statsByEdge.set(name, (known ?? new EdgeStats(each)).count(each))
  }
  return {
    services: [...new Set(ordered.map(({ service }) => service))].toSorted(),
    edges: [...statsByEdge.values()].map((each) => each.toEdge()).toSorted(byCountDescending),
    depth: findMaxDepth(ordered, byId),
    traces: new Set(ordered.map(({ traceId }) => traceId)).size,
    spans: spans.length,
    invalidSpans,
    dropped,
  }
}

function byCountDescending(a: ObservedTraceEdge, b: ObservedTraceEdge): number {
  return b.count - a.count || (nameOf(a) < nameOf(b) ? -1 : 1)
}

function nameOf({ source, target, operation }: ObservedTraceEdge): string {
  return `${source}>${target}.${operation}`
}

class EdgeStats {
  readonly #first: EdgeSample
  readonly #durations = new Histogram()
  /** The end time of each parent's last failed call. A call that starts later is a retry. */
  readonly #failedUntilMs = new Map<string, number>()
  #failed = 0
  #retries = 0

  constructor(first: EdgeSample) {
    this.#first = first
  }

  count(sample: EdgeSample): this {
    const { durationMs, isFailed, parent, startMs, resendCount } = sample
    this.#durations.add(durationMs)
    const isAfterFailure = startMs >= (this.#failedUntilMs.get(parent) ?? Infinity)
    if (resendCount === undefined ? isAfterFailure : resendCount > 0) this.#retries += 1
    if (isAfterFailure) this.#failedUntilMs.delete(parent)
    if (!isFailed) return this
    this.#failed += 1
    if (parent !== '') this.#failedUntilMs.set(parent, startMs + durationMs)
    return this
  }

  toEdge(): ObservedTraceEdge {
    const { source, target, operation, kind, missingEnd } = this.#first
    const { count } = this.#durations
    return {
      source,
      target,
      operation,
      kind,
      missingEnd,
      count,
      p50Ms: this.#durations.quantile(0.5),
      p99Ms: this.#durations.quantile(0.99),
      worstMs: this.#durations.maxMs,
      failed: this.#failed,
      // An export can start in the middle of a call and contain its retries but not its first
      // attempt.
      attemptsMean: count / Math.max(1, count - this.#retries),
    }
  }
}

/** The maximum number of ancestors to follow, because a malformed file can contain a cycle. */
const STEPS_MAX = 200

function findMaxDepth(spans: readonly Span[], byId: ReadonlyMap<string, Span>): TraceMap['depth'] {
  const parentsOfServerSpans = new Set(
    spans.flatMap(({ kind, parent }) => (kind === 'server' ? [parent] : [])),
  )
  let deepest: readonly string[] = []
  for (const each of spans) {
    if (each.kind !== 'server' && each.kind !== 'client') continue
    if (!isCall(each)) continue
    // A callee that reported no span still counts as the end of the path.
    const isCalleeMissing = each.kind === 'client' && !parentsOfServerSpans.has(each.id)
    const path = [...pathTo(each, byId), ...(isCalleeMissing ? [peerOf(each)] : [])]
    if (path.length > deepest.length) deepest = path
  }
  return { calls: Math.max(0, deepest.length - 1), path: deepest }
}

/**
 * Returns the services that wait for a span, from the outermost to the span's own. The path stops
 * at a consumer span, because the producer does not wait for it.
 */
function pathTo(span: Span, byId: ReadonlyMap<string, Span>): readonly string[] {
  const path = [span.service]
  let current = span
  for (let steps = 0; steps < STEPS_MAX && current.kind !== 'consumer'; steps += 1) {
    const parent = current.parent === undefined ? undefined : byId.get(current.parent)
    if (parent === undefined) break
    if (
      current.kind === 'server' &&
      (parent.service !== current.service || parent.kind === 'client')
    )
      path.push(parent.service)
    current = parent
  }
  return path.toReversed()
}
