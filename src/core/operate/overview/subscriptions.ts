/**
 * The operator actions that describe subscriptions in the shapes in which `operations.ts` describes jobs (ADR 0139).
 * They need none of the tables of jobs. `queue` is the name of a subscription, `SUBSCRIBER<GROUP.EVENT`.
 */
import type { Database } from '../../db/database.ts'
import { withoutLogHint } from '../../events/dead-letters.ts'
import { WORKER } from '../../model/worker-name.ts'
import {
  type AdminOperations,
  onEachDatabase,
  type OperationCall,
  read,
} from '../../operate/operation.ts'
import { listPausedTargets } from '../../operate/overrides/operations.ts'
import { addCounts } from '../search/bounded-reads.ts'
import { type ErrorGroup, mergeErrorGroups } from './error-groups.ts'
import { mergeProblems, type QueueOverview } from './operations.ts'
import {
  countEvents,
  countFailingEvents,
  type EventState,
  groupEventErrors,
} from './subscription-sample.ts'

/** The result of each operation. A dead letter counts as `failed`. */
export interface SubscriptionResults {
  /** No statistics are stored for events, so `lastHour` has no minutes and a backlog has no trend. */
  'subscriptions.overview': readonly QueueOverview[]
  /** Largest first. The ID of a group is that of its oldest event. */
  'subscriptions.errorGroups': readonly ErrorGroup[]
  /** The events in those groups, up to 100 on each shard. */
  'subscriptions.errorCount': number
}

/** The operations by name. */
export const SUBSCRIPTION_OPERATIONS: AdminOperations<SubscriptionResults> = {
  'subscriptions.overview': read(['queue'], readOverview),
  'subscriptions.errorGroups': read(['queue'], readErrorGroups),
  'subscriptions.errorCount': read([], async (call) =>
    (await onEachDatabase(call, countFailingEvents)).reduce((sum, each) => sum + each, 0),
  ),
}

/** True for the name of a subscription, and false for that of a job, a workflow or a schedule. */
export const isSubscriptionName = (name: string): boolean => name.includes('<')

const PROBLEMS = ['failed', 'retrying', 'stuck', 'orphaned'] as const

/** Returns the rows of all shards that have the name which the call asks for. */
async function collect<Row extends { readonly name: string }>(
  call: OperationCall,
  select: (database: Database) => Promise<Row[]>,
): Promise<Row[]> {
  const queue = call.parameters.optionalText('queue')
  const rows = (await onEachDatabase(call, select)).flat()
  return rows.filter(({ name }) => queue === undefined || name === queue)
}

function toMessage({ canReadPayloads }: OperationCall, error: string | null): string | null {
  return canReadPayloads && error !== null ? withoutLogHint(error) : null
}

async function readOverview(call: OperationCall): Promise<QueueOverview[]> {
  const byName = Map.groupBy(await collect(call, countEvents), ({ name }) => name)
  const paused = await listPausedTargets(call)
  return [...byName.keys()].toSorted().map((name) => {
    const inState = (wanted: EventState) =>
      (byName.get(name) ?? []).filter(({ state }) => state === wanted)
    const problems = PROBLEMS.flatMap((kind) =>
      inState(kind).map(({ count, isCapped, lastAtMs, message }) => ({
        kind,
        count,
        isCapped,
        lastAtMs: kind === 'orphaned' ? null : lastAtMs,
        message: kind === 'orphaned' ? null : toMessage(call, message),
      })),
    )
    return {
      name,
      problems: mergeProblems(problems),
      // An override names the service, and so pauses all subscribers of an event in the library's worker.
      isPaused: paused.includes(name) || paused.includes(name.replace(/^[^<]*/, WORKER)),
      backlog: { ...addCounts(inState('due')), perMinute: 0 },
      ageMs: Math.max(0, ...inState('due').map(({ ageMs }) => ageMs ?? 0)),
      running: addCounts(inState('running')),
      scheduled: addCounts(inState('scheduled')),
      lastHour: { arrived: [], completed: [], failed: [], errors: [] },
    }
  })
}

async function readErrorGroups(call: OperationCall): Promise<ErrorGroup[]> {
  const found = await collect(call, groupEventErrors)
  const oldestFirst = found.toSorted((one, other) => one.firstAtMs - other.firstAtMs)
  // Shards have their own parts of a group. They get one ID, by which they are then merged.
  const byPattern = Map.groupBy(oldestFirst, ({ name, pattern }) => `${name} ${pattern}`)
  const groups = [...byPattern.values()].flatMap((parts) =>
    parts.map((part): ErrorGroup => ({
      name: part.name,
      id: (parts[0] ?? part).oldestId,
      failed: part.failed,
      parked: 0,
      retrying: part.retrying,
      message: toMessage(call, part.message),
      code: part.code,
      isCapped: part.isCapped,
      hasRuns: false,
      firstAtMs: part.firstAtMs,
      lastAtMs: part.lastAtMs,
      release: null,
      examples: part.examples,
    })),
  )
  return mergeErrorGroups(groups)
}
