/**
 * Runs the code of a projection on stored events, and describes its failures.
 */
import { confineToTenant } from '../../../services/auth/tenancy.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import { useOf } from '../../../core/runtime/use.ts'
import { findDatabaseError } from '../../../core/db/sqlstate.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import type { Code } from '../../../core/base/errors/code.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { isError } from '../../../core/base/errors/is-error.ts'
import { type Projection, projectionLabel } from '../declarations/projection.ts'
import { decodeEvent, type EventRow, type StoredEvent } from '../streams/stored-event.ts'
import { createLogger } from '../../../core/telemetry/logger.ts'

/** Calls `apply` once for each tenant in `rows`. A stream has one tenant, so it stays in order. */
export async function applyEvents(
  serviceContext: ServiceContext,
  tx: Transaction,
  projection: Projection,
  rows: readonly EventRow[],
): Promise<void> {
  const { service } = serviceContext
  const shared = { use: useOf(serviceContext), log: createLogger(serviceContext) }
  for (const [tenant, own] of Map.groupBy(rows, (row) => row.tenant)) {
    const events: StoredEvent[] = []
    for (const row of own) {
      const stream = projection.streams.find(({ name }) => name === row.stream)
      assert(stream !== undefined, 'a projection reads only the streams that it declares')
      const event = decodeEvent(stream, row)
      events.push(event instanceof Promise ? await event : event)
    }
    const executor = confineToTenant(service, tx, { id: projectionLabel(projection), tenant })
    const context = { ...shared, tx: service.db.wrapExecutor(executor), events }
    // The projection was declared for these events and this database.
    await projection.apply({ ...context, tenant: tenant === '' ? undefined : tenant } as never)
  }
  // A deferred statement that fails is a failure of these events.
  await tx.sendDeferred()
}

/** The errors that say nothing about the event or the projection's code. */
const TRANSIENT: ReadonlySet<Code> = new Set<Code>([
  'HF_DB_COMMIT_UNKNOWN',
  'HF_DB_CONFLICT',
  'HF_DB_FULL',
  'HF_DB_LOCK_TIMEOUT',
  'HF_DB_NO_QUORUM',
  'HF_DB_READ_ONLY',
  'HF_DB_UNREACHABLE',
  'HF_DB_WRONG_SHARD',
])

/** Returns true if the database caused the error, so that the same batch can succeed later. */
export function isTransient(error: unknown): boolean {
  const code = findDatabaseError(error)?.code
  return code !== undefined && TRANSIENT.has(code)
}

/** Returns true if the events took too long, which the database or the projection can cause. */
export function isTimeout(error: unknown): boolean {
  return findDatabaseError(error)?.code === 'HF_DB_TIMEOUT'
}

/**
 * Creates the error for events that a projection could not apply. Its `detail` is stored, so it
 * omits the stream's ID and the message of the application's error, which could be personal data.
 */
export function projectionFailedError(
  projection: Projection,
  rows: readonly EventRow[],
  cause: unknown,
): HoldfastError {
  return new HoldfastError('HF_PROJECTION_FAILED', {
    detail: `${projectionLabel(projection)} could not apply ${describeEvents(rows)}: ${describeCause(cause)}`,
    cause,
  })
}

/** Creates the error for a projection that is parked (repeated-crashes-park-the-projection in `crash-watch.ts`). */
export function projectionCrashedError(
  projection: Projection,
  rows: readonly EventRow[],
  crashes: number,
): HoldfastError {
  return new HoldfastError('HF_PROJECTION_FAILED', {
    detail: `${projectionLabel(projection)} is parked for an hour, because its process stopped ${crashes} times in a row while it applied ${describeEvents(rows)}`,
    fix: "Correct the projection's `apply` function, deploy it, and run `holdfast projections retry`.",
  })
}

function describeEvents([first, ...others]: readonly EventRow[]): string {
  assert(first !== undefined, 'a projection fails on at least one event')
  const event = `the event ${first.id} ('${first.type}', version ${first.version} of a stream '${first.stream}')`
  return others.length === 0 ? event : `${event} or one of the next ${others.length}`
}

function describeCause(cause: unknown): string {
  const known = isHoldfastError(cause, 'HF_STREAM_UNREADABLE') ? cause : findDatabaseError(cause)
  if (known !== undefined) return `${known.code}: ${known.detail}`
  const kind = isError(cause) && /^\w{1,64}$/.test(cause.name) ? cause.name : typeof cause
  return `apply threw ${kind}`
}
