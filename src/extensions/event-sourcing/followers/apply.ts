/**
 * Applies events to a follower's read model. Delivered events and the owner's history both pass
 * through here, so they can overlap and arrive in any order.
 *
 * Invariants:
 *   followers-apply-only-next-version: An event is applied only if its version is one above its stream's position.
 *   follower-position-is-locked-first: The position's row is locked first, and changes in the handler's transaction.
 *   reissued-versions-are-reported: If the owner has lost commits and issues the version of the position again, that is
 *     reported.
 */
import type { ServiceContext } from '../../../services/context/service-context.ts'
import { useOf } from '../../../core/runtime/use.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { executeTransaction } from '../../../core/transaction/idempotent-transaction.ts'
import { openExecutor } from '../../../core/transaction/application-executor.ts'
import type { Follower } from '../declarations/follower.ts'
import type { HistoryEntry, HistoryPosition } from '../declarations/stream-history.ts'
import { decodeEvent } from '../streams/stored-event.ts'
import { createLogger } from '../../../core/telemetry/logger.ts'
import { currentContext, runInContext } from '../../../core/telemetry/context.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'

/** A follower in a running service. */
export interface FollowerScope {
  readonly serviceContext: ServiceContext
  readonly follower: Follower
}

/**
 * Applies those of one stream's consecutive entries that are new, and returns the stream's
 * position. If entries before them are missing, it applies nothing.
 */
export async function applyToStream(
  scope: FollowerScope,
  tx: Transaction,
  entries: readonly [HistoryEntry, ...HistoryEntry[]],
): Promise<number> {
  const [{ tenant, streamId }] = entries
  const key = [scope.follower.name, tenant, streamId]
  const { rows } = await tx.frameworkQuery<{ version: number; eventId: string | null }>(LOCK, key)
  const { version: before = 0, eventId = null } = rows[0] ?? {}
  let position = before
  for (const entry of entries) {
    if (entry.version === before && eventId !== null && eventId !== (entry.event?.id ?? eventId))
      reportRewoundOwner(scope, before)
    if (entry.version !== position + 1) continue
    await runHandler(scope, tx, entry)
    position = entry.version
  }
  const lastId = entries.find(({ version }) => version === position)?.event?.id ?? null
  if (position > before) tx.beforeCommit({ text: ADVANCE, params: [...key, position, lastId] })
  return position
}

function reportRewoundOwner({ serviceContext, follower }: FollowerScope, version: number): void {
  const error = new HoldfastError('HF_DB_RESTORED', {
    detail: `'${follower.history.target}' has lost events that the follower '${follower.name}' has applied: version ${version} of a stream is now another event`,
    fix: 'Rebuild the follower, as docs/services/event-sourcing.md describes. Until then it has the lost events, and lacks those that replaced them.',
  })
  reportError(serviceContext, `follower ${follower.name}`, error)
}

/** Applies a page of the history, in one transaction for each tenant. */
export async function applyPage(
  scope: FollowerScope,
  entries: readonly HistoryEntry[],
  remainingMs: () => number,
): Promise<void> {
  for (const ofTenant of Map.groupBy(entries, ({ tenant }) => tenant).values()) {
    await executeTransaction(scope.serviceContext, remainingMs(), async (tx) => {
      for (const [first, ...rest] of Map.groupBy(ofTenant, (each) => each.streamId).values()) {
        if (first !== undefined) await applyToStream(scope, tx, [first, ...rest])
      }
    })
  }
}

/** Returns the position of an entry, without its event. */
export function positionOf({ tenant, streamId, version }: HistoryPosition): HistoryPosition {
  return { tenant, streamId, version }
}

/** Both sources of events give the handler the same operation name and the same principal. */
async function runHandler(
  { serviceContext, follower }: FollowerScope,
  tx: Transaction,
  { tenant, streamId, version, event: stored }: HistoryEntry,
): Promise<void> {
  if (stored === undefined) return
  const { service } = serviceContext
  const payload = JSON.stringify(stored.payload ?? null)
  const event = await decodeEvent(follower, { ...stored, payload, streamId, version })
  const outer = currentContext()
  assert(outer !== undefined, 'a follower runs inside an operation context')
  const operation = `${service.name}<${follower.history.target}.${stored.type}`
  const principal = tenant === '' ? undefined : { id: `follower:${follower.name}`, tenant }
  await runInContext({ ...outer, operation, principal }, () =>
    // The handler was declared for these events and this database.
    follower.handler({
      tx: service.db.wrapExecutor(openExecutor(serviceContext, tx, principal, 'read-write')),
      event,
      tenant: principal?.tenant,
      use: useOf(serviceContext),
      log: createLogger(serviceContext),
    } as never),
  )
}

const LOCK = `
  insert into hf.follower_position as old (follower, tenant, stream_id) values ($1, $2, $3)
  on conflict (follower, tenant, stream_id) do update set version = old.version
  returning version, event_id as "eventId"`

const ADVANCE = `
  update hf.follower_position set version = $4, event_id = $5
  where follower = $1 and tenant = $2 and stream_id = $3`
