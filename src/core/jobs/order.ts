/**
 * Runs the jobs of a key strictly one after another. `order.sql` enforces that, by what their rows say, so it holds for
 * every worker, whatever that declares. The SQL here refers to a row of `hf.job`.
 *
 * An ordered job has a `key_position`, and waits in a line of its own, so other jobs pay nothing. It stays `ready`
 * while it waits for earlier ones. A turn in that line only says "look at this key". The claim takes the key's first
 * job if that can start, and otherwise drops the turn. Whatever lets another job go first adds a new one.
 *
 * Invariants:
 *   only-first-jobs-start: A claim takes the first job that holds its key, and for a batch those that directly follow
 *     it. It takes none while one of them is running.
 *   started-jobs-stay-first: A job that has made an attempt precedes those that have not. So a transaction that commits
 *     late cannot put its job between the attempts of another.
 *   unresolved-jobs-hold-their-key: A job holds its key until it has completed or was canceled. A failure holds it for
 *     as long as it awaits a decision (failures-await-a-decision in `expiry.ts`).
 *   enqueuing-locks-no-key: The position is the time of the enqueue, so transactions never wait for each other.
 *   key-changes-add-a-turn: The turn commits with the change, even if no later job is visible yet. A claim that has
 *     not seen the change cannot have deleted its turn, so no wakeup is lost.
 *
 * Rejected alternatives: storing the later jobs as `blocked`, as events are. That takes two more updates for each job,
 * and a lock between an enqueue and the end of the job before it. A sequence as the position would not survive the move
 * of a bucket to another shard.
 */

/** Follows the name of a job in that of the line of its ordered jobs. */
export const ORDERED_LINE = ' ordered'

/** The condition of the index `job_order` (unresolved-jobs-hold-their-key). It is a part of migrations. */
export const HOLDS_KEY_SQL = `(key_position is not null and case
  when expires_at is null then true
  when status <> 'failed' or parent is not null or dismissed_until = expires_at then false
  else cancel_reason is null and context->'isHandled' is null and context->'isErased' is null
end)`

/** The column of that index that precedes the position (started-jobs-stay-first). It is a part of migrations. */
export const KEY_STAGE_SQL = `(case when status = 'running' then 0 when attempt_history is not null then 1 else 2 end)`

/** Returns the SQL for the ID of the job that an ordered row waits for, which is null for any other row. */
export const keyBlockerSql = (
  row: string,
): string => `(case when ${row}.key_position is not null then
  nullif(hf.job_first_of_key(${row}.name, ${row}.tenant, ${row}.key), ${row}.id)
end)`

/** The assignments that order a job which was enqueued without a position. Its place is that of its enqueue. */
export const JOIN_ORDER_SQL = `context = context || '{"isOrdered": true}',
  key_position = coalesce(key_position, (extract(epoch from enqueued_at) * 1000000)::bigint)`
