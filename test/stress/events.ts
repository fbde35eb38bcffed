/**
 * Stress test for event delivery, with many writers, one active relay and one consumer.
 *
 * The result is computed from the two databases alone. The `written` table lists the events that
 * must be delivered, and PostgreSQL's `track_commit_timestamp` gives their commit order.
 *
 * Invariants:
 *   committed-events-are-applied: Every committed event is applied.
 *   no-event-is-applied-twice: No event is applied twice, even when responses are lost and the relay restarts.
 *   uncommitted-events-are-never-applied: No event from a rolled-back transaction is applied.
 *   events-apply-in-commit-order: Events with the same key are applied in commit order.
 */
import type { Database } from '../../src/core/db/database.ts'
import { nodeClock, nodeTimers } from '../../src/core/base/world/node.ts'
import { sleep } from '../../src/core/base/world/wait.ts'
import { countUndelivered } from './drain.ts'
import { openAt, type StressSystem, startStressSystem } from './system.ts'
import { write, type WriterOptions, type WriteTotals } from './writer.ts'

export interface StressOptions extends WriterOptions {
  readonly url: string
  /** The name prefix of the two databases, which must not exist yet. */
  readonly name: string
  readonly writers: number
  readonly shouldLoseResponse: () => boolean
  /** Called for each delivered event. The relay is restarted if it returns true. */
  readonly shouldRestart: () => boolean
  /**
   * Keeps two transactions open for the whole run: one in the source database and one in another
   * database.
   */
  readonly heldOpen: boolean
}

/**
 * The results of the test. `lost`, `duplicates`, `phantoms`, `inversions` and `stuck` must all be
 * 0.
 */
export interface StressReport {
  readonly events: number
  readonly rolledBack: number
  readonly restarts: number
  readonly lost: number
  readonly duplicates: number
  readonly phantoms: number
  readonly inversions: number
  /** Events that are undelivered at the end. They also count as lost. */
  readonly stuck: number
  readonly undelivered: number
  readonly writtenMs: number
  readonly drainedMs: number
  readonly eventsPerSecond: number
  readonly lagP50Ms: number
  readonly lagP99Ms: number
}

/**
 * An outbox that does not change for this long is stalled. This is twice the longest retry delay.
 */
const STALL_TIMEOUT_MS = 60_000

export async function stressEvents(options: StressOptions): Promise<StressReport> {
  const lags: number[] = []
  const restarts: Promise<void>[] = []
  let isStopping = false
  let undelivered = 0
  const running: StressSystem = await startStressSystem({
    url: options.url,
    name: options.name,
    poolSize: options.writers + 12,
    shouldLoseResponse: options.shouldLoseResponse,
    onTelemetry: (event) => {
      if (event.type === 'event.delivery_failed') undelivered += 1
      if (event.type !== 'event.delivered') return
      lags.push(event.lagMs)
      if (!isStopping && options.shouldRestart()) restarts.push(running.restart())
    },
  })
  try {
    const written: WriteTotals = { events: 0, rolledBack: 0 }
    const startedMs = nodeClock.monotonicMs()
    await withOpenTransactions(options.heldOpen ? [running.sourceUrl, options.url] : [], () =>
      writeAll(running, options, written),
    )
    const writtenMs = nodeClock.monotonicMs() - startedMs
    const stuck = await waitForDrain(running.source)
    const drainedMs = nodeClock.monotonicMs() - startedMs
    const violations = await checkInvariants(running)
    const ordered = lags.toSorted((a, b) => a - b)
    return {
      ...written,
      ...violations,
      restarts: restarts.length,
      stuck,
      undelivered,
      writtenMs: Math.round(writtenMs),
      drainedMs: Math.round(drainedMs),
      eventsPerSecond: Math.round((written.events * 1_000) / drainedMs),
      lagP50Ms: Math.round(ordered[Math.floor(ordered.length * 0.5)] ?? 0),
      lagP99Ms: Math.round(ordered[Math.floor(ordered.length * 0.99)] ?? 0),
    }
  } finally {
    isStopping = true
    await Promise.all(restarts)
    await running.stop()
  }
}

async function writeAll(
  running: StressSystem,
  options: StressOptions,
  written: WriteTotals,
): Promise<void> {
  await Promise.all(
    Array.from({ length: options.writers }, () => write(running.serviceContext, options, written)),
  )
}

/** Runs `work` while a write transaction is open in each of the databases. */
async function withOpenTransactions(
  urls: readonly string[],
  work: () => Promise<void>,
): Promise<void> {
  const [url, ...others] = urls
  if (url === undefined) return work()
  const holder = openAt(url, 1)
  const release = Promise.withResolvers<void>()
  const holding = holder.transaction({ timeoutMs: HELD_MS_MAX }, async (tx) => {
    await tx.query('create table held_open (n int)')
    await release.promise
  })
  try {
    await withOpenTransactions(others, work)
  } finally {
    release.resolve()
    await holding
    await holder.close()
  }
}

/** The maximum duration of a run. */
const HELD_MS_MAX = 3_600_000

/** Waits until delivery has finished or stalled, and returns the number of remaining events. */
async function waitForDrain(source: Database): Promise<number> {
  let remaining = Infinity
  let changedMs = nodeClock.monotonicMs()
  while (remaining > 0 && nodeClock.monotonicMs() - changedMs < STALL_TIMEOUT_MS) {
    const now = await countUndelivered(source)
    if (now !== remaining) changedMs = nodeClock.monotonicMs()
    remaining = now
    await sleep(nodeTimers, 50)
  }
  return remaining
}

interface ViolationCounts {
  readonly lost: number
  readonly duplicates: number
  readonly phantoms: number
  readonly inversions: number
}

async function checkInvariants({ source, target }: StressSystem): Promise<ViolationCounts> {
  const committed = await source.query<{ id: string; key: string }>(
    'select id, key from written order by pg_xact_commit_timestamp(xmin), place',
    [],
    { timeoutMs: 60_000 },
  )
  const seen = await target.query<{ id: string; key: string }>(
    'select id, key from seen order by place',
    [],
    { timeoutMs: 60_000 },
  )
  const positions = new Map(committed.rows.map(({ id }, index) => [id, index]))
  const effects = new Map<string, number>()
  const last = new Map<string, number>()
  let inversions = 0
  for (const { id, key } of seen.rows) {
    effects.set(id, (effects.get(id) ?? 0) + 1)
    const at = positions.get(id) ?? -1
    if (key !== '' && at < (last.get(key) ?? -1)) inversions += 1
    last.set(key, Math.max(at, last.get(key) ?? -1))
  }
  return {
    lost: committed.rows.filter(({ id }) => !effects.has(id)).length,
    duplicates: [...effects.values()].filter((count) => count > 1).length,
    phantoms: [...effects.keys()].filter((id) => !positions.has(id)).length,
    inversions,
  }
}
