/**
 * The check of `holdfast doctor` for the size and the cleanup of the inbox.
 */
import type { Database } from '../../core/db/database.ts'
import { type InboxUsage, measureInbox } from '../../core/transaction/inbox-retention.ts'
import type { Service } from '../../services/model/service.ts'
import { fail, pass, REQUEST_MS_MAX, type Verdict } from './check.ts'
import { readRows } from './read-rows.ts'

const HAS_TABLE = `select where to_regclass('hf.inbox') is not null`

/** Cleanup lets about a tenth of the rows be overdue, because it scans a large table slowly. */
const OVERDUE_SHARE_MAX = 0.25

/** A smaller inbox costs nothing, and its service may simply not have run lately. */
const SAMPLED_ROWS_MIN = 10_000

/** Reports the size of the inbox and where it is heading. Fails if cleanup is behind. */
export async function checkInbox(database: Database, { contract }: Service): Promise<Verdict> {
  if ((await readRows(database, HAS_TABLE)).length === 0) return pass('there is no inbox yet')
  const options = { timeoutMs: REQUEST_MS_MAX, readOnly: true }
  const usage = await database.transaction(options, (tx) => measureInbox(tx, contract))
  if (usage.sampledRows < SAMPLED_ROWS_MIN || usage.overdueShare <= OVERDUE_SHARE_MAX)
    return pass(describeSize(usage))
  return fail(
    `cleanup is behind: ${Math.round(usage.overdueShare * 100)}% of the rows expired more than a day ago; ${describeSize(usage)}`,
    'An instance starts to clean up after 10 to 20 minutes. Check that instances live that long, and look for errors in their logs. See "Size of the inbox" in docs/services/postgres.md.',
  )
}

function describeSize({ bytes, sampledRows, rateMinutes, growthFactor }: InboxUsage): string {
  const size = `the inbox takes ${formatBytes(bytes)}`
  if (sampledRows < SAMPLED_ROWS_MIN) return `${size}, too little to estimate its growth`
  const span =
    rateMinutes < 120 ? `${Math.ceil(rateMinutes)} min` : `${Math.round(rateMinutes / 60)} hours`
  return `${size}, and levels off at about ${formatBytes(bytes * growthFactor)} at the rate of the last ${span}`
}

function formatBytes(bytes: number): string {
  return bytes < 1e9 ? `${(bytes / 1e6).toFixed(1)} MB` : `${(bytes / 1e9).toFixed(1)} GB`
}
