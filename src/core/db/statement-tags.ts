/**
 * Tells the simulator what the framework's statements do, so that it does not depend on their text.
 *
 * A tag is a SQL comment, because only the text reaches a database on every path. It may stand
 * anywhere after the first keyword, so a fragment can carry the tag of the statements that contain it.
 */

/**
 * What a statement does.
 *
 * - `emit`: inserts events into the outbox after locking their ordering keys.
 * - `enter-bucket`: is the fence of a transaction on a bucket.
 * - `lock-key`: takes the advisory lock of an idempotency key.
 * - `find-key`: reads the inbox row of a key, and locks it if there is one.
 * - `fence`: fences a leader's transaction. Its parameters are the lease's name, token and holder.
 * - `acquire-leases`: returns the name and token of each lease that the holder `$2` now has.
 * - `application-data`: uses a table of the framework that holds the application's data.
 * - `independent-write`: does not look like a write, and what it writes does not depend on the application's rows.
 * - `commit-guard`: declares or closes the cursor that makes a COMMIT fail, and that prevents PREPARE TRANSACTION.
 * - `unlogged`: writes only to an unlogged table, so its commit does not wait for a standby.
 * - `claim`: calls the function that completes and claims items. It writes only to Holdfast's tables.
 * - `job-poll`: looks for due or expired jobs or for server-sent events, or renews the leases of jobs. A printed trace hides it.
 */
export type StatementTag =
  | 'emit'
  | 'enter-bucket'
  | 'lock-key'
  | 'find-key'
  | 'fence'
  | 'acquire-leases'
  | 'application-data'
  | 'independent-write'
  | 'commit-guard'
  | 'unlogged'
  | 'claim'
  | 'job-poll'

/** Returns the comment that gives a statement a tag. */
export function sqlTag(tag: StatementTag): string {
  return `/* hf:${tag} */`
}

/** Every insert into this table claims a key, so those statements need no tag. */
export const INBOX_TABLE = 'hf.inbox'

/** The functions that acquire a lock. An application can call some of them in its own, untagged SQL. */
export const LOCKING_FUNCTIONS: readonly string[] = [
  'hf.fence',
  'hf.accept_token',
  'hf.enter_bucket',
  'hf.enter_bucket_to_project',
  'hf.try_hold_bucket',
]

/**
 * Matches a statement that stores a job, a run or an event, or the fence that saves a job or a run. An application can
 * enqueue in its own, untagged SQL.
 */
export const STORES_WORK: RegExp =
  /\binsert into hf\.(?:job|outbox|workflow_event)\b|\bhf\.enqueue|\bhf\.assert_job_held\(false/
