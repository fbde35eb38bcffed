/**
 * Applies inline projections in the transaction that appends events.
 *
 * The background projector also visits every event, and applies those that this module did not:
 * events from before the version was live, and from releases that do not declare it. Until it has,
 * handlers do not read that version (inline-versions-are-complete).
 */
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { Database, Transaction } from '../../../core/db/database.ts'
import type { Projection } from '../declarations/projection.ts'
import { EVENT_COLUMNS, type EventRow } from '../streams/stored-event.ts'
import { applyEvents, isTimeout, isTransient, projectionFailedError } from './apply.ts'
import { preventClearing } from './clearing-lock.ts'
import { ADVANCE_ON_CONFLICT, streamKeyOf } from './positions.ts'

/** The most earlier events of its stream that an append applies before its own. */
const CATCH_UP_EVENTS_MAX = 100

// The key is the database object, which the handlers and the worker of one service share.
const listeners = new WeakMap<Database, () => void>()

/** Calls `listener` after this process has committed events that a projection reads. */
export function onAppended(database: Database, listener: () => void): void {
  listeners.set(database, listener)
}

/**
 * Handles the events that a handler has appended. `tx` has locked their streams.
 *
 * @throws HF_PROJECTION_FAILED or HF_DB_* (effect none). The transaction must then not commit.
 */
export async function projectAppended(
  serviceContext: ServiceContext,
  tx: Transaction,
  appended: readonly EventRow[],
): Promise<void> {
  const { service, database } = serviceContext
  for (const projection of service.projections) {
    const rows = appended.filter((row) =>
      projection.streams.some(({ name }) => name === row.stream),
    )
    if (rows.length === 0) continue
    tx.afterCommit(() => listeners.get(database.base ?? database)?.())
    if (projection.mode !== 'inline') continue
    const due: EventRow[] = []
    for (const own of Map.groupBy(rows, streamKeyOf).values())
      due.push(...(await claimAppended(serviceContext, tx, projection, own)))
    await applyEvents(serviceContext, tx, projection, due).catch((error: unknown) => {
      throw isTransient(error) || isTimeout(error)
        ? error
        : projectionFailedError(projection, due, error)
    })
  }
}

/** Advances the stream's position, and returns the events to apply. There may be none. */
async function claimAppended(
  { service }: ServiceContext,
  tx: Transaction,
  { name, version }: Projection,
  rows: readonly EventRow[],
): Promise<readonly EventRow[]> {
  const [first] = rows
  if (first === undefined) return rows
  const key = [first.stream, first.tenant, first.streamId]
  const advance = service.db.isolation === 'serializable' ? ADVANCE_SERIALIZABLE : ADVANCE
  const [, advanced] = await tx.frameworkQueryAll([
    preventClearing({ name, version }),
    { text: advance, params: [name, version, ...key, first.version + rows.length - 1] },
  ])
  // The statement determines the row type.
  const position = advanced?.rows[0] as Position | undefined
  if (position === undefined) return []
  const { projection, previous } = position
  const missing = first.version - 1 - previous
  if (missing === 0) return rows
  if (missing <= CATCH_UP_EVENTS_MAX) {
    const params = [...key, previous, first.version]
    const earlier = await tx.frameworkQuery<EventRow>(SELECT_EARLIER, params)
    if (earlier.rowCount === missing) return [...earlier.rows, ...rows]
  }
  await tx.frameworkQuery(RESTORE, [projection, ...key])
  return []
}

interface Position {
  readonly projection: string
  readonly previous: number
}

const advanceIfLive = (lock: string): string => `
  insert into hf.projection_position as s (projection, stream, tenant, stream_id, version)
  select concat(name, '@', version), $3, $4, $5, $6 from hf.projection
  where name = $1 and version = $2 and state = 'live' ${lock} ${ADVANCE_ON_CONFLICT}
  returning projection, previous`

const ADVANCE = advanceIfLive('')

// The snapshot is older than the advisory lock. The row lock fails if the generation has changed.
const ADVANCE_SERIALIZABLE = advanceIfLive('for key share')

const SELECT_EARLIER = `
  select ${EVENT_COLUMNS} from hf.stream_event e
  where stream = $1 and tenant = $2 and stream_id = $3 and version > $4 and version < $5
  order by version`

const RESTORE = `
  update hf.projection_position set version = previous
  where projection = $1 and stream = $2 and tenant = $3 and stream_id = $4`
