/**
 * Refuses a database with events that version 0.3 has stored with a `cancelId`.
 *
 * Such an event has a row in `hf.cancelable_event` until it is canceled or its delivery begins. The relay
 * no longer looks at that table, so it could deliver an event that an instance of 0.3 is canceling. Events that
 * were canceled earlier need no check, because the cancellation has deleted their outbox rows.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Database } from '../../db/database.ts'

/** Checks that no stored event can still be canceled. @throws HF_MIGRATION_INCOMPATIBLE (effect none) */
export async function verifyNoCancelableEvents(database: Database): Promise<void> {
  const { rows } = await database.query<{ event: string; table: string }>(
    'select event, tableoid::regclass::text as table from hf.cancelable_event limit 1',
  )
  const [row] = rows
  if (row === undefined) return
  throw new HoldfastError('HF_MIGRATION_INCOMPATIBLE', {
    detail: `a delayed event '${row.event}' has a \`cancelId\`, which is no longer supported`,
    fix:
      'With Holdfast 0.3, stop passing `cancelId`, and wait until these events are delivered or canceled. ' +
      `To have them all delivered when they are due instead, run \`delete from ${row.table}\`.`,
  })
}
