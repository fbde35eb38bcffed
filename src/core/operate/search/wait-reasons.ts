/**
 * Decides why a job or a run is not running. It does no I/O: `wait-facts.ts` reads what it depends on.
 *
 * Invariants:
 *   every-obstacle-is-listed: Every obstacle is listed, so that an operator who removes one is not surprised by the
 *     next.
 *   named-limits-bind-every-worker: A declared limit is named only if it is used up for every live worker that could
 *     run the item. Two releases can declare different limits, and one worker with room is enough.
 *   worker-memory-is-never-cited: What only a worker's memory holds, such as its rate under an override, is never
 *     stated as the cause.
 *   wait-reasons-omit-payloads: No text contains a key, an error message or any other payload.
 */
import { isHeldVersion, RELEASE_OR_DISCARD } from '../../db/tables/copies.ts'
import { ABANDONED_MS } from '../../queue/orphans.ts'
import { hasAccountRoom } from '../../queue/limits.ts'
import type { ScopeUsage } from '../../queue/rates.ts'
import { NO_EXPIRY_MS } from '../overrides/store.ts'
import { describeLimits, type OperatorOverride } from '../../runtime/active-overrides.ts'
import type { StoredLimits } from '../../jobs/stored-limits.ts'

/** One thing that a job or a run waits for. */
export interface WaitReason {
  /** `turn` means that no obstacle was found. Only a run waits for an `event`, for `children` or for its `parent`. */
  readonly kind:
    | 'delay'
    | 'limit'
    | 'breaker'
    | 'pause'
    | 'earlier-item'
    | 'no-worker'
    | 'operator'
    | 'event'
    | 'children'
    | 'parent'
    | 'turn'
  /** Complete sentences, in which backticks mark code. */
  readonly text: string
  /** When it ends or is examined again, in milliseconds since the Unix epoch. */
  readonly untilMs?: number | undefined
  /** The job with the same name and tenant that has to end first. */
  readonly jobId?: string | undefined
}

/** The running items with the same name in one process: all, those of the item's account, and those with its key. */
export type RunningCounts = Readonly<Record<'all' | 'account' | 'key', number>>

/** What some live workers declare for the item's name, and the usage of the name and of the item's key under that. */
export interface WorkerFacts {
  readonly version: number
  readonly seenAtMs: number
  /** Null if the workers do not record them. */
  readonly limits: StoredLimits | null
  readonly queue: ScopeUsage
  readonly key: ScopeUsage
}

/** What the database holds about one unfinished item. Times are by the database's clock. */
export interface WaitFacts {
  readonly nowMs: number
  readonly status: string
  readonly isRun: boolean
  readonly version: number
  readonly account: string
  readonly hasKey: boolean
  readonly hasOwner: boolean
  /** True for a run that waits in the line of a quota. */
  readonly needsPermit: boolean
  /** When it is due, or when its lease ends. */
  readonly wakeAtMs: number | null
  /** How its last attempt has ended, if that is known. */
  readonly code: string | null
  readonly hasError: boolean
  /** The started and unfinished job with its unique key. */
  readonly blockerId: string | null
  /** The earlier job that holds its key, if it is ordered. */
  readonly firstOfKey?: {
    readonly id: string
    readonly status: string
    readonly hasError: boolean
  } | null
  /** A lower bound of the ready items that start before it. */
  readonly ahead: number
  /** Until when its account waits for more jobs of a batch. */
  readonly batchUntilMs?: number | null
  /** True if the crashes of other items hold back its account (crashes-per-account-are-bounded in `crashes.ts`). */
  readonly isAccountHeld: boolean
  /** The highest version under an unexpired lease, or 0. It reveals workers that send no heartbeat. */
  readonly leasedVersion: number
  readonly running: readonly RunningCounts[]
  /** The live processes that declare its name. */
  readonly processes: number
  readonly workers: readonly WorkerFacts[]
  /** Those in force for its name and its account. */
  readonly overrides: readonly OperatorOverride[]
}

const HELD = `It was copied from another database, and is held. ${RELEASE_OR_DISCARD}`

/** Returns nothing for an item that is running, and for a run that only waits for its own steps. */
export function explainWait(facts: WaitFacts): WaitReason[] {
  const { status, nowMs, wakeAtMs } = facts
  if (isHeldVersion(facts.version)) return [...findPauses(facts), { kind: 'operator', text: HELD }]
  const isDue = status === 'ready' || (wakeAtMs !== null && wakeAtMs <= nowMs)
  if (status === 'running' && facts.hasOwner && !isDue) return []
  const mayStart = isDue && status !== 'running'
  const capable = facts.workers.filter(({ version }) => version >= facts.version)
  const reasons = [
    ...findPauses(facts),
    ...(capable.length === 0 ? findMissingWorker(facts) : []),
    ...findOwnState(facts, isDue),
    ...findEarlierItems(facts, isDue),
    ...findForAll(capable, (worker) => [
      ...findBreaker(facts, worker, mayStart),
      ...(mayStart ? findLimits(facts, worker) : []),
    ]),
    ...(mayStart ? findOverrideLimits(facts) : []),
  ]
  if (mayStart && facts.needsPermit)
    reasons.push({ kind: 'limit', text: 'Its next step waits for its turn under a quota.' })
  if (!mayStart) return reasons
  if (reasons.length === 0 && facts.batchUntilMs)
    reasons.push({
      kind: 'delay',
      text: 'It waits for its batch to fill.',
      untilMs: facts.batchUntilMs,
    })
  if (reasons.length === 0) reasons.push(describeTurn(facts, capable))
  if (facts.ahead === 0) return reasons
  const items = `${facts.isRun ? 'run' : 'job'}${facts.ahead === 1 ? ' is' : 's are'}`
  const text = `At least ${facts.ahead} ${items} ahead of it in the queue.`
  return [...reasons, { kind: 'earlier-item', text }]
}

/** See `named-limits-bind-every-worker`. The workers can be held back for different reasons. */
function findForAll(
  workers: readonly WorkerFacts[],
  find: (worker: WorkerFacts) => readonly WaitReason[],
): WaitReason[] {
  const found = workers.map(find)
  if (found.some((each) => each.length === 0)) return []
  return [...new Map(found.flat().map((each) => [each.text, each])).values()]
}

function findPauses({ overrides, isRun, wakeAtMs }: WaitFacts): WaitReason[] {
  // An event or a child can wake a run before its time.
  const dueAtMs = isRun ? 0 : (wakeAtMs ?? 0)
  return overrides
    .filter(({ limits, endsAtMs }) => limits.pause === true && endsAtMs > dueAtMs)
    .map((each) => toOverrideReason('pause', each, 'paused'))
}

function findOverrideLimits(facts: WaitFacts): WaitReason[] {
  return facts.overrides
    .filter(({ tenant, limits }) =>
      holdsInEach(
        facts,
        (each) => each[tenant ? 'account' : 'all'] >= (limits.concurrency ?? Infinity),
      ),
    )
    .map((each) => toOverrideReason('limit', each, `limited to ${describeLimits(each)}`))
}

function toOverrideReason(
  kind: WaitReason['kind'],
  { tenant, actor, reason, endsAtMs }: OperatorOverride,
  change: string,
): WaitReason {
  return {
    kind,
    text: `Its queue was ${change}${tenant && ` for ${tenant}`} by ${actor} (${reason}).`,
    untilMs: endsAtMs < NO_EXPIRY_MS ? endsAtMs : undefined,
  }
}

function findMissingWorker({ workers, version, leasedVersion }: WaitFacts): WaitReason[] {
  if (leasedVersion >= version) return []
  const highest = Math.max(...workers.map((each) => each.version))
  const text =
    workers.length === 0
      ? `No live worker has declared its name in the last ${ABANDONED_MS / 1_000} seconds. Start one that does.`
      : `Its input has version ${version}, but the live workers only know version ${highest}. Deploy a newer release.`
  return [{ kind: 'no-worker', text }]
}

const FUNCTION_HAS_NOT_STOPPED =
  'Its last attempt has ignored its `signal`. It waits until that function has returned, or its process has ended.'

function findOwnState(facts: WaitFacts, isDue: boolean): WaitReason[] {
  const { status, code } = facts
  const untilMs = isDue ? undefined : (facts.wakeAtMs ?? undefined)
  if (status === 'parked') return [{ kind: 'operator', text: describeParked(facts), untilMs }]
  if (status === 'running' && isDue)
    return [{ kind: 'no-worker', text: 'Its lease has expired, and no worker has taken it over.' }]
  if (status === 'running') return [{ kind: 'delay', text: FUNCTION_HAS_NOT_STOPPED, untilMs }]
  if (status !== 'scheduled' || isDue || facts.isRun) return []
  let text = 'It is scheduled for a later time.'
  if (code === 'HF_RETRY_REQUESTED') text = 'It has postponed itself with `retryAfter`.'
  else if (facts.hasError)
    text = `It waits for a retry after ${code === null ? 'an error' : `\`${code}\``}.`
  return [{ kind: 'delay', text, untilMs }]
}

function describeParked({ code, wakeAtMs, isRun }: WaitFacts): string {
  if (code === 'HF_OUTCOME_UNKNOWN')
    return 'An attempt may have taken effect. Find out whether it has, and then record that or retry it.'
  if (isRun) return 'It is parked until a deploy or an operator removes the cause of its error.'
  return wakeAtMs === null
    ? 'It is parked until an operator retries it.'
    : 'The release that took it could not run it. It is offered again, in case another one can.'
}

function findEarlierItems(facts: WaitFacts, isDue: boolean): WaitReason[] {
  const { status, blockerId, firstOfKey, wakeAtMs } = facts
  const kind = 'earlier-item'
  const reasons: WaitReason[] = []
  if (firstOfKey) reasons.push({ kind, text: describeFirstOfKey(firstOfKey), jobId: firstOfKey.id })
  if (blockerId !== null)
    reasons.push({ kind, text: 'An earlier job with its unique key has to end.', jobId: blockerId })
  else if (status === 'blocked' && !isDue) {
    const text = 'The earlier job with its unique key has ended. The next check releases it.'
    reasons.push({ kind: 'delay', text, untilMs: wakeAtMs ?? undefined })
  }
  if (facts.isAccountHeld && isDue) {
    const text = `Other work of ${facts.account} with this name keeps crashing its process, and holds it back.`
    reasons.push({ kind, text })
  }
  return reasons
}

function describeFirstOfKey({ status, hasError }: NonNullable<WaitFacts['firstOfKey']>): string {
  const start = 'It is ordered, and the first job with its key'
  if (status === 'failed') return `${start} has failed. Retry that job, or dismiss it to skip it.`
  if (status === 'parked') return `${start} is parked. Repair that job, or cancel it to skip it.`
  let state = 'has not started yet'
  if (status === 'running') state = 'is running'
  else if (status === 'scheduled') state = hasError ? 'waits for a retry' : 'waits for a later time'
  return `${start} ${state}. To skip that job, cancel it.`
}

function findBreaker(facts: WaitFacts, worker: WorkerFacts, mayStart: boolean): WaitReason[] {
  const { failures = 0, retryAtMs = 0 } = worker.key
  if (failures < (worker.limits?.failuresPerKey ?? Infinity)) return []
  const attempts = failures === 1 ? 'a failed attempt' : `${failures} failed attempts in a row`
  const text = `The circuit breaker${describeScope(facts)} is open after ${attempts}.`
  if (retryAtMs > Math.max(facts.nowMs, facts.wakeAtMs ?? 0))
    return [{ kind: 'breaker', text, untilMs: retryAtMs }]
  if (!mayStart || countRunning(facts, 'key') === 0) return []
  return [{ kind: 'breaker', text: `${text} It allows one attempt at a time, and one is running.` }]
}

function findLimits(facts: WaitFacts, { limits, queue, key }: WorkerFacts): WaitReason[] {
  if (limits === null) return []
  const { account } = facts
  const { slots, running = Infinity, runningPerKey = Infinity, starts = Infinity } = limits
  const startsPerKey = key.max ?? limits.startsPerKey ?? Infinity
  const scope = describeScope(facts)
  const reasons: WaitReason[] = []
  const add = (text: string, untilMs?: number): void =>
    void reasons.push({ kind: 'limit', text, untilMs })
  const rate = (max: number, perMs = limits.perMs ?? 0): string => `${max} per ${perMs / 1_000} s`

  if ((queue.starts ?? 0) >= starts)
    add(`The ${limits.quota ?? '`rate.max`'} of ${rate(starts)} is used up.`, queue.freeAtMs)
  if ((key.starts ?? 0) >= startsPerKey)
    add(`The rate of ${rate(startsPerKey, key.perMs)}${scope} is used up.`, key.freeAtMs)
  if (countRunning(facts, 'key') >= runningPerKey)
    add(`The \`concurrency.maxPerKey\` of ${runningPerKey}${scope} is in use.`)
  const isCapped = (own: number, free: number): boolean =>
    account !== '' && !hasAccountRoom(own, free)
  if (countRunning(facts, 'all') >= running) add(`The \`concurrency.max\` of ${running} is in use.`)
  else if (isCapped(countRunning(facts, 'account'), running - countRunning(facts, 'all')))
    add(`The account ${account} uses its whole share of the \`concurrency.max\` of ${running}.`)
  const perInstance = `the \`concurrency.perInstance\` of ${slots}`
  if (holdsInEach(facts, (each) => each.all >= slots))
    add(`Each worker has reached ${perInstance}.`)
  else if (holdsInEach(facts, (each) => isCapped(each.account, slots - each.all)))
    add(`The account ${account} uses its whole share of ${perInstance}.`)
  return reasons
}

/** See `worker-memory-is-never-cited`. */
function describeTurn(
  { overrides, nowMs }: WaitFacts,
  workers: readonly WorkerFacts[],
): WaitReason {
  const seconds = Math.ceil((nowMs - Math.max(...workers.map((each) => each.seenAtMs))) / 1_000)
  const sentences = [
    'It is due, and the database shows no certain obstacle.',
    ...overrides.map((each) => `An override (${describeLimits(each)}) may be holding it back.`),
    'If it does not start, the workers may be busy with other work, or may just have stopped.',
    ...(workers.length > 0 ? [`The last heartbeat was ${seconds} s ago.`] : []),
  ]
  return { kind: 'turn', text: sentences.join(' ') }
}

function describeScope({ hasKey, account }: WaitFacts): string {
  return hasKey ? ' for its key' : account && ` for ${account}`
}

function countRunning({ running }: WaitFacts, field: keyof RunningCounts): number {
  return running.reduce((sum, each) => sum + each[field], 0)
}

/** True if a limit per instance is reached in each live process. */
function holdsInEach(
  { running, processes }: WaitFacts,
  isReached: (counts: RunningCounts) => boolean,
): boolean {
  return running.length >= Math.max(1, processes) && running.every(isReached)
}
