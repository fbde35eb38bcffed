/**
 * Deletes expired keys in the course of requests, because an application with idempotent routes or `runOnce` may
 * have no worker, and a serverless process has no background.
 *
 * Invariants:
 *   request-cleans-one-range: A request scans at most one range of the inbox, and waits for no row.
 *   cleanup-never-fails-a-route: A route scans after its own commit, and never fails because of that.
 */
import { nodeClock, nodeRandom } from '../base/world/node.ts'
import { randomInteger } from '../base/world/random.ts'
import type { Executor } from '../db/connection.ts'
import { inFrameworkSchema } from '../db/schema-lookup.ts'
import { countInboxRanges, purgeUnlockedInboxRange } from '../transaction/inbox-retention.ts'

/** A range holds at least 500 rows, so cleanup keeps up once a fifth of them have expired. */
const REQUESTS_PER_SCAN = 100

const INTERVAL_MS_MAX = 600_000

const MAY_DELETE = `select 1 as allowed where has_table_privilege('hf.inbox', 'delete')`

/** The cleanup of one client. A scan is due after the first use of a process, and then from time to time. */
export class KeyCleanup {
  #requests = 0
  #scannedMs = -Infinity

  /** Scans in a transaction of its own, if that is due. */
  async afterRequest(
    transact: (work: (tx: Executor) => Promise<void>) => Promise<void>,
  ): Promise<void> {
    if (!this.#takeTurn()) return
    await transact((tx) => scan(inFrameworkSchema(tx))).catch((error: unknown) =>
      process.emitWarning(`Holdfast could not delete expired idempotency keys: ${String(error)}`),
    )
  }

  /** Scans in the transaction of `runOnce`, if that is due. The client may have no connection of its own. */
  async afterRunOnce(tx: Executor): Promise<void> {
    if (!this.#takeTurn()) return
    const executor = inFrameworkSchema(tx)
    // An error would abort the application's transaction.
    if ((await executor.query(MAY_DELETE, [])).rows.length > 0) await scan(executor)
  }

  #takeTurn(): boolean {
    const nowMs = nodeClock.monotonicMs()
    this.#requests += 1
    if (this.#requests < REQUESTS_PER_SCAN && nowMs - this.#scannedMs < INTERVAL_MS_MAX)
      return false
    this.#requests = 0
    this.#scannedMs = nowMs
    return true
  }
}

async function scan(executor: Executor): Promise<void> {
  const count = Math.max(1, await countInboxRanges(executor))
  await purgeUnlockedInboxRange(executor, randomInteger(nodeRandom, count))
}
