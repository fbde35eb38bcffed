/**
 * Decides whether a read satisfies the level that its query declares, and explains why not.
 *
 * Invariants that are checked:
 *   replica-reads-are-opt-in: Only a query that allows it reads a replica.
 *   queries-see-known-commits: A read-your-writes query sees every commit that its caller knew of (`causality.ts`). If
 *     a failover has lost one, the caller is notified before a query succeeds without it.
 *   queries-meet-their-staleness-bound: A query with a staleness bound sees every commit that was older than the bound
 *     when the request arrived, measured in true simulated time.
 *   linearizable-reads-survive-failover: No failover loses a commit that a linearizable query has returned.
 */
import { formatDuration, levelOf, stalenessBoundMs } from 'holdfast/internal'
import type { MonitorViolation } from '../../kernel/monitor.ts'
import type { Known, ServedRequest } from './causality.ts'
import type { Commit, CommitLog } from './commit-log.ts'

/** One statement of a handler. */
export interface Read {
  readonly request: ServedRequest
  readonly log: CommitLog
  /** The position that the statement saw. */
  readonly view: Commit
  /** The replica that ran it, or `undefined` for the primary. */
  readonly replica: string | undefined
}

const HOW_KNOWN: Readonly<Record<Known['by'], string>> = {
  write: 'The caller had received the response to that write',
  read: 'An earlier query had already shown that write to the caller',
  trace: 'That write is part of the trace that led to this call',
}

/** Checks the invariants of this module, except `linearizable-reads-survive-failover`. */
export function checkRead(read: Read): MonitorViolation | undefined {
  const { request, replica } = read
  const { operation } = request
  const freshness = operation.kind === 'query' ? operation.freshness : 'primary'
  const level = levelOf(freshness)
  const boundMs = stalenessBoundMs(freshness)
  if (level === 'eventual') return undefined
  if (level === 'read-your-writes')
    return violate(request, "reads its caller's writes", explainMissedWrite(read))
  if (boundMs !== undefined)
    return violate(
      request,
      `is at most ${formatDuration(boundMs)} stale`,
      explainStaleness(read, boundMs),
    )
  return violate(request, 'reads the primary', replica && `it read ${replica}`)
}

/** Checks `linearizable-reads-survive-failover` for a query that has returned a response. */
export function checkLinearizable(request: ServedRequest): MonitorViolation | undefined {
  const { seen } = request
  if (seen?.lostAtUs === undefined) return undefined
  const detail = `it returned the result of ${describeCommit(seen)}, which a failover lost at ${formatTime(seen.lostAtUs)}. A linearizable query needs a database with durability: 'quorum'`
  return violate(request, 'is linearizable', detail)
}

function explainMissedWrite({ request, view, replica }: Read): string | undefined {
  const known = request.required.get(request.operation.contract)
  if (known === undefined) return undefined
  const { commit, by, isExcused } = known
  const missed = `it read ${replica ?? 'the primary'}, which did not have ${describeCommit(commit)}`
  if (commit.lostAtUs === undefined)
    return view.position >= commit.position ? undefined : `${missed}. ${HOW_KNOWN[by]}`
  if (isExcused === true || commit.lostAtUs >= request.arrivedAtUs) return undefined
  return `${missed}. A failover lost it at ${formatTime(commit.lostAtUs)}, and the caller was not told`
}

function explainStaleness(
  { request, log, view, replica }: Read,
  boundMs: number,
): string | undefined {
  const missing = log.findFirstMissing(view)
  if (missing === undefined) return undefined
  const ageMs = (request.arrivedAtUs - missing.atUs) / 1_000
  if (ageMs <= boundMs) return undefined
  return `it read ${replica}, which did not have ${describeCommit(missing)}. That write was ${formatDuration(ageMs)} old when the request arrived`
}

function violate(
  { operation: { contract, name }, caller }: ServedRequest,
  promise: string,
  detail: string | undefined,
): MonitorViolation | undefined {
  if (detail === undefined) return undefined
  return { edge: `${caller}>${contract}`, check: `${contract}.${name} ${promise}`, detail }
}

function describeCommit({ operation, atUs }: Commit): string {
  return `the commit of ${operation} at ${formatTime(atUs)}`
}

function formatTime(us: number): string {
  return `${(us / 1_000).toFixed(1)} ms`
}
