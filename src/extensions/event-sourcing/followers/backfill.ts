/**
 * Reads the owner's history once for each follower, and then stops.
 *
 * One instance at a time claims the work. The claim only saves effort: applying a page twice is
 * harmless (followers-apply-only-next-version in `apply.ts`), so it needs no fencing.
 *
 * Invariants:
 *   cursor-passes-only-applied-events: The cursor passes an event only after the event has been applied.
 *   complete-backfill-costs-one-statement: A complete backfill costs one statement when an instance starts, and none
 *     after that.
 */
import type { ServiceContext } from '../../../services/context/service-context.ts'
import {
  BackgroundLoop,
  type StepResult,
} from '../../../core/runtime/background/background-loop.ts'
import {
  type BackgroundWorker,
  combineWorkers,
} from '../../../core/runtime/background/background-worker.ts'
import { startBackgroundOperation } from '../../../core/runtime/background/background-operation.ts'
import { findDatabaseError } from '../../../core/db/sqlstate.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import type { HistoryPosition } from '../declarations/stream-history.ts'
import type { CallFactory } from '../../../calls/client/client.ts'
import { errorTypeOf } from '../../../core/telemetry/tracer.ts'
import { Deadline } from '../../../core/base/time/deadline.ts'
import { uuid } from '../../../core/base/world/random.ts'
import { applyPage, type FollowerScope, positionOf } from './apply.ts'
import { fetchPage } from './live.ts'

/** The time in which a page must be applied. */
const PAGE_TIMEOUT_MS = 30_000

/** Another instance takes over this long after the last page began. */
export const CLAIM_MS = 10_000

/** How often an instance checks on a backfill that another one has claimed. */
const STANDBY_MS = 5_000

interface Backfill extends FollowerScope {
  readonly calls: CallFactory
  readonly holder: string
  readonly signal: AbortSignal
}

/** Creates the worker, which has one loop for each follower of the service. */
export function createBackfillWorker(
  serviceContext: ServiceContext,
  calls: CallFactory,
): BackgroundWorker {
  const { service, world } = serviceContext
  const holder = uuid(world.random, world.clock.wallMs())
  return combineWorkers(
    service.followers.map((follower) => {
      const name = `${service.name}.follower:${follower.name}`
      const loop: BackgroundLoop = new BackgroundLoop(serviceContext, {
        name,
        step: () =>
          attemptPage({ serviceContext, follower, calls, holder, signal: loop.signal }, name),
      })
      return loop
    }),
  )
}

/** A failure is reported under the page's own trace, and never thrown. */
async function attemptPage(backfill: Backfill, name: string): Promise<StepResult> {
  const { serviceContext, follower, signal } = backfill
  const operation = startBackgroundOperation(serviceContext, {
    kind: 'projections',
    operation: name,
    spanName: `backfill ${follower.name}`,
    deadline: undefined,
    // An owner under load serves its users first.
    criticality: 'sheddable',
  })
  return operation.run(async () => {
    try {
      const result = await copyPage(backfill)
      operation.end()
      return result
    } catch (thrown) {
      const error = findDatabaseError(thrown) ?? thrown
      operation.end(errorTypeOf(error))
      if (signal.aborted) return 'failed'
      operation.report(error)
      const failure = [follower.name, isHoldfastError(error) ? error.code : 'HF_HANDLER_FAILED']
      await serviceContext.database.query(RECORD_FAILURE, failure).catch(() => undefined)
      return 'failed'
    }
  })
}

async function copyPage(backfill: Backfill): Promise<StepResult> {
  const { serviceContext, follower, calls, holder, signal } = backfill
  const { database, world } = serviceContext
  const key = [follower.name, follower.scan]
  if ((await database.query(IS_COMPLETE, key)).rows.length > 0) return 'done'
  // No other process can have an embedded database open, so an earlier holder is gone.
  const claim = [...key, holder, database.exclusive]
  const [row] = (await database.query<{ readonly cursor: string | null }>(CLAIM, claim)).rows
  if (row === undefined) return STANDBY_MS
  const after: HistoryPosition | null = JSON.parse(row.cursor ?? 'null')
  const { entries, isLast } = await fetchPage(backfill, calls.bind(signal), after ? { after } : {})
  const deadline = Deadline.in(world.clock, PAGE_TIMEOUT_MS)
  await applyPage(backfill, entries, () => deadline.remainingMs())
  const last = entries.at(-1)
  const cursor = last === undefined ? row.cursor : JSON.stringify(positionOf(last))
  await database.query(SAVE, [...key, row.cursor, cursor, entries.length, isLast])
  return 0
}

// A release with a higher scan has taken over the work.
const IS_COMPLETE = `
  select name from hf.follower where name = $1 and (scan > $2 or scan = $2 and completed_at is not null)`

const CLAIM = `
  insert into hf.follower as old (name, scan, holder, claimed_until)
  values ($1, $2, $3, clock_timestamp() + interval '${CLAIM_MS} milliseconds')
  on conflict (name) do update set
    scan = excluded.scan, holder = excluded.holder, claimed_until = excluded.claimed_until,
    cursor = case when old.scan = excluded.scan then old.cursor end,
    events_read = case when old.scan = excluded.scan then old.events_read else 0 end,
    completed_at = null
  where old.scan < excluded.scan or old.scan = excluded.scan and old.completed_at is null
    and (old.holder = excluded.holder or old.claimed_until < clock_timestamp() or $4::boolean)
  returning cursor`

const SAVE = `
  update hf.follower set cursor = $4, events_read = events_read + $5, last_error = null,
    completed_at = case when $6::boolean then clock_timestamp() end
  where name = $1 and scan = $2 and cursor is not distinct from $3 and completed_at is null`

const RECORD_FAILURE =
  'update hf.follower set last_error = $2 where name = $1 and completed_at is null'
