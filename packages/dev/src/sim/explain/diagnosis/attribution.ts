/**
 * Determines which request or handler a statement in the trace belongs to.
 *
 * Invariants:
 *   A1. Running at the same time as a request is not enough. A handler's statement must name the
 *       request's operation. A program's statements name nothing, so they belong to a request only
 *       if the program was handling no different request.
 */
import type { TraceStep } from '../../kernel/trace.ts'

const REQUEST_COMPLETED = /^type=request\.completed operation=(\S+) .*\btraceId=(\S+)/

/** Returns the edge of an exchange, such as `orders>payments` for `orders>payments#4`. */
export function edgeOf(exchange: string): string {
  return exchange.replace(/#\d+$/, '')
}

/** Returns the service that an edge calls, such as `payments` for `orders>payments-2`. */
export function calleeOf(edge: string): string {
  return edge.slice(edge.indexOf('>') + 1).replace(/-\d+$/, '')
}

/** Returns the exchange whose handling this step starts, if any. */
export function servedExchange({ kind, detail }: TraceStep): string | undefined {
  return kind === 'event' ? /^serve (\S+>\S+#\d+)$/.exec(detail)?.[1] : undefined
}

/** Returns the exchanges that the service of a statement's database was handling when it ran. */
export function openExchangesAt(steps: readonly TraceStep[], index: number): readonly string[] {
  const service = steps[index]?.source.slice('db:'.length).split('/')[0]
  // A duplicate has the ID of its original, so an ID can occur twice.
  const open: string[] = []
  for (const step of steps.slice(0, index)) {
    const exchange = servedExchange(step)
    if (exchange !== undefined && calleeOf(edgeOf(exchange)) === service) open.push(exchange)
    const position = step.kind === 'response' ? open.indexOf(step.source) : -1
    if (position >= 0) open.splice(position, 1)
  }
  return open
}

/** Returns the statements that `isWanted` selects and that one of these copies of a request ran (A1). */
export function statementsOf(
  steps: readonly TraceStep[],
  copies: readonly string[],
  isWanted: (statement: TraceStep) => boolean,
): readonly TraceStep[] {
  const handlers = copies.flatMap((exchange) => findHandlerRuns(steps, exchange))
  return steps.filter((step, index) => {
    if (!isWanted(step)) return false
    const open = openExchangesAt(steps, index)
    if (!open.some((exchange) => copies.includes(exchange))) return false
    const { operation, traceId } = step.info ?? {}
    if (operation === undefined) return open.every((exchange) => copies.includes(exchange))
    if (!handlers.some((each) => each.operation === operation)) return false
    // A copy whose process crashed never reported its trace.
    return (
      handlers.some((each) => each.traceId === traceId) ||
      !steps.some(({ detail }) => REQUEST_COMPLETED.exec(detail)?.[2] === traceId)
    )
  })
}

/** A service reports a completed request immediately before it responds. */
function findHandlerRuns(
  steps: readonly TraceStep[],
  exchange: string,
): readonly { readonly operation: string; readonly traceId: string }[] {
  return steps.flatMap(({ source, kind, atUs }, index) => {
    if (kind !== 'response' || source !== exchange) return []
    const completed = steps
      .slice(0, index)
      .findLast((step) => step.atUs === atUs && REQUEST_COMPLETED.test(step.detail))
    const [, operation, traceId] = REQUEST_COMPLETED.exec(completed?.detail ?? '') ?? []
    return operation === undefined || traceId === undefined ? [] : [{ operation, traceId }]
  })
}
