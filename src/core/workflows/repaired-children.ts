/**
 * Applies the repairs that an operator has stored with the children of a step (parents-apply-descendant-repairs in
 * `repair-store.ts`).
 *
 * The steps before this one may have run again, and returned other results. A child therefore gets the input that the
 * function has computed now. Its old one could name a reservation that has been released.
 */
import { epochMs } from '../db/sql-times.ts'
import { CHILD_STATE_SQL, CHILD_STATES } from '../jobs/tables.ts'
import { type Revival, revive } from './revival.ts'
import { toJournal } from './stored-journal.ts'
import { CANCELED_BY_PARENT, type Query } from './tree.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { type Place, placeOfKey } from '../encryption/values.ts'

const PAGE_CHILDREN = 500

/** One transaction starts or continues no further child once their inputs have this size. */
export const PAGE_BYTES = 4_194_304

/** A child whose repair is due. */
export interface RepairedChild extends Pick<Revival, 'key' | 'nowMs'> {
  readonly id: string
  /** Null for a job. */
  readonly checkpoint: string | null
  readonly idempotencyKey: string
}

/** Returns the new input of a child, or `undefined` if it keeps its input. */
export type InputOf = (
  child: RepairedChild,
  place: Place,
) => Promise<Pick<Revival, 'input' | 'version'> | undefined>

/** Locks a page of the children of the step with the key $1 that have a repair. */
const SELECT_REPAIRED = `
  select json_build_array(name, tenant, id) as key,
    coalesce(run_id, id::text) as id,
    context->>'idempotencyKey' as "idempotencyKey",
    context->'repair'->>'checkpoint' as checkpoint,
    ${epochMs('clock_timestamp()')} as "nowMs"
  from hf.job
  where parent->>'key' = $1
    and parent is not null
    and ${CHILD_STATE_SQL} = ${CHILD_STATES.failed}
    and context->'repair' is not null
    -- A run that may have been canceled since the repair stays as it is.
    and (starts_with(cancel_reason, '${CANCELED_BY_PARENT}') is not false or context->'repair'->>'wakes' = wakes::text)
  limit ${PAGE_CHILDREN}
  for no key update`

/** Puts a page of repaired children back on the queue. Returns true if more may follow. */
export async function reviveChildren(
  query: Query,
  stepKey: string,
  inputOf: InputOf,
  keyring: Keyring | undefined,
): Promise<boolean> {
  const { rows } = await query<RepairedChild>(SELECT_REPAIRED, [stepKey])
  const revivals: Revival[] = []
  let bytes = 0
  for (const child of rows) {
    if (bytes >= PAGE_BYTES) break
    const place = placeOfKey(keyring, child.key)
    const journal = child.checkpoint === null ? undefined : toJournal(child.checkpoint, null, place)
    // The input of a later cycle has come from `again`.
    const input = (journal?.header.cycle ?? 0) === 0 ? await inputOf(child, place) : undefined
    bytes += Buffer.byteLength(input?.input ?? '')
    revivals.push({ key: child.key, nowMs: child.nowMs, journal, ...input })
  }
  await revive(query, revivals)
  return rows.length === PAGE_CHILDREN || revivals.length < rows.length
}
