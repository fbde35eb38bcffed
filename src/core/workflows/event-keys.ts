/**
 * The idempotency keys of `workflows.send`. They have their own table, because a wait deletes the event that it takes.
 *
 * Invariants:
 *   event-and-key-store-together: One statement stores an event and its key, or neither. That holds even if the caller
 *     has no transaction.
 *   runs-keep-their-latest-keys: A run keeps its latest `KEYS_KEPT` keys in all of its cycles, until the run is
 *     deleted.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Executor } from '../db/connection.ts'
import { decrypt, type Place } from '../encryption/values.ts'

/** What `workflows.send` returns. */
export type SendResult = 'sent' | 'not-started' | 'too-late'

/** An idempotency key, and a hash of the type and the payload that were sent with it. */
export interface EventKey {
  readonly key: string
  readonly fingerprint: string
}

const KEYS_KEPT = 10_000

/**
 * Returns the statement that stores the event that `selectEvent` selects, unless its key is in use.
 * $1 is the ID of the run's row, $6 and $7 are the `EventKey`, and $8 is the `SendResult`.
 */
export const insertKeyedEventSql = (selectEvent: string): string => `
  with event as (${selectEvent}),

  -- Record the key, unless an earlier or a concurrent sender has.
  added as (
    insert into hf.workflow_event_key (run, key, fingerprint, result, ordinal)
    select $1::text::uuid, $6::text, $7::text, $8::text,
      (select coalesce(max(ordinal), 0) + 1 from hf.workflow_event_key where run = $1::text::uuid)
    from event
    on conflict (run, key) do nothing
    returning ordinal
  ),

  -- Delete the oldest key of a run that has too many.
  evicted as (
    delete from hf.workflow_event_key
    where run = $1::text::uuid
      and ordinal <= (select ordinal - ${KEYS_KEPT} from added)
  )
  insert into hf.workflow_event (run, number, type, version, payload)
  select event.*
  from event, added
  returning number`

/** $1 is the ID of the run's row, and $2 is the key. */
const SELECT_KEY = `
  select fingerprint, result
  from hf.workflow_event_key
  where run = $1::text::uuid
    and key = $2`

/** Returns the result of the first `send` with a key, if there was one. @throws HF_WORKFLOW_CONFLICT (effect none) */
export async function findFirstResult(
  executor: Executor,
  run: { readonly place: Place; readonly subject: string },
  { key, fingerprint }: EventKey,
): Promise<SendResult | undefined> {
  const {
    rows: [first],
  } = await executor.query<{ fingerprint: string; result: SendResult }>(SELECT_KEY, [
    run.place.id,
    key,
  ])
  if (first === undefined) return undefined
  if (decrypt(run.place, `event key ${key}`, first.fingerprint) === fingerprint) return first.result
  throw new HoldfastError('HF_WORKFLOW_CONFLICT', {
    detail: `${run.subject} has already received this idempotency key with a different event`,
    fix: 'Use a new `idempotencyKey` for each distinct event, and repeat one only with the same type and payload.',
  })
}
