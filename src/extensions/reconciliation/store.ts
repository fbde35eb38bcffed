/**
 * Reads and writes the state of a reconciliation. All times come from the database's clock.
 */
import { fenceStatement } from '../../core/db/leases/fence.ts'
import type { Database } from '../../core/db/database.ts'
import type { LeaderLease } from '../../core/model/leader-lease.ts'
import type { Mismatch } from './compare.ts'

/**
 * - `suspected`: it may be work in flight, because the grace period has not passed.
 * - `confirmed`: it is drift, and no repair was called. `detail` says why.
 * - `failed`: the repair failed or its outcome is unknown. The next comparison repeats the call.
 * - `refused`: the repair returned a business error.
 * - `repaired`: the repair succeeded. The next comparison verifies it.
 * - `ineffective`: the repair succeeded, but a later comparison found the same difference.
 */
export type DifferenceState =
  | 'suspected'
  | 'confirmed'
  | 'failed'
  | 'refused'
  | 'repaired'
  | 'ineffective'

/** A row of `hf.difference`. */
export interface StoredDifference extends Mismatch {
  /** The end of the first comparison that found it, in ISO 8601. Null until it is stored. */
  readonly foundAt: string | null
  readonly state: DifferenceState
  readonly detail: string | null
  /** How often an operator had the repair repeated. */
  readonly retries: number
}

/** An operator's options for one comparison. */
export interface ComparisonRequest {
  /** Overrides the declared `dryRun`, but only to turn it on. */
  readonly dryRun?: boolean | undefined
  /** Overrides the declared `maxDrift`. */
  readonly maxDrift?: number | undefined
  /** Calls repairs that were refused or ineffective again, with new idempotency keys. */
  readonly retry?: boolean | undefined
}

/** How a comparison ended. */
export type Outcome = 'completed' | 'stopped' | 'failed'

/** What determines whether a comparison is due. */
export interface Progress {
  /** The database's time, in ISO 8601. */
  readonly now: string
  readonly outcome: Outcome | null
  readonly finishedAt: string | null
  /** The options of the next comparison, if it is due after the grace period. */
  readonly followUp: ComparisonRequest | null
  readonly request: ComparisonRequest | null
}

/** The result of a comparison and its repairs. */
export interface Result {
  readonly outcome: Outcome
  readonly detail?: string | undefined
  readonly records?: number
  readonly repairs?: number
  readonly followUp?: ComparisonRequest | null
  /** If set, they replace the stored differences. */
  readonly differences?: readonly StoredDifference[]
}

const TIMEOUT_MS = 10_000

/** Returns the SQL for a timestamp in ISO 8601, whatever the session's time zone is. */
export function isoSql(timestamp: string): string {
  return `to_char(${timestamp} at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`
}

/** Reads the progress. Its fields are null before the first comparison. */
export async function readProgress(database: Database, name: string): Promise<Progress> {
  const { rows } = await database.query<Progress>(
    `select ${isoSql('clock_timestamp()')} as now, outcome, ${isoSql('finished_at')} as "finishedAt",
      follow_up as "followUp", request
    from (select) as always left join hf.reconciliation on name = $1`,
    [name],
  )
  // The outer join always returns one row.
  return rows[0] as Progress
}

/** Starts the age of a reconciliation, so that one whose comparisons never end raises an alert. */
export async function recordFirstAttempt(database: Database, name: string): Promise<void> {
  const text = 'insert into hf.reconciliation (name) values ($1) on conflict do nothing'
  await database.query(text, [name])
}

/** Reads stored differences. Drift comes first, and within a state the oldest. */
export async function readDifferences(
  database: Database,
  name: string,
  limit: number,
): Promise<readonly StoredDifference[]> {
  const { rows } = await database.query<StoredDifference>(
    `select key, expected, actual, ${isoSql('found_at')} as "foundAt", state, detail, retries
    from hf.difference where reconciliation = $1
    order by state = 'suspected', state = 'repaired', found_at, key limit $2`,
    [name, limit],
    { timeoutMs: TIMEOUT_MS },
  )
  return rows
}

const SAVE_OUTCOME = `
  insert into hf.reconciliation as old
    (name, outcome, detail, finished_at, completed_at, follow_up, records, repairs)
  values ($1, $2, $3, clock_timestamp(), case when $2 = 'completed' then clock_timestamp() end,
    nullif($4::text::jsonb, 'null'), coalesce($5::bigint, 0), $6)
  on conflict (name) do update set outcome = excluded.outcome, detail = excluded.detail,
    finished_at = excluded.finished_at, follow_up = excluded.follow_up,
    completed_at = coalesce(excluded.completed_at, old.completed_at),
    records = coalesce($5::bigint, old.records), repairs = old.repairs + excluded.repairs,
    -- A request that arrived during the comparison remains.
    request = nullif(old.request, $7::text::jsonb)`

const SAVE_DIFFERENCES = `
  insert into hf.difference (reconciliation, key, expected, actual, found_at, state, detail, retries)
  select $1, key, expected, actual, coalesce("foundAt", statement_timestamp()), state, detail, retries
  from jsonb_to_recordset($2::text::jsonb) as given
    (key text, expected jsonb, actual jsonb, "foundAt" timestamptz, state text, detail text, retries int)`

/** Stores a result, unless the lease is lost. @throws HF_LEASE_LOST, HF_DB_* */
export async function saveResult(
  database: Database,
  lease: LeaderLease,
  { name, request }: { readonly name: string; readonly request: ComparisonRequest | null },
  result: Result,
): Promise<void> {
  const { outcome, detail = null, followUp = null, records = null, repairs = 0 } = result
  const handled = JSON.stringify(request)
  const statements = [
    fenceStatement(lease),
    {
      text: SAVE_OUTCOME,
      params: [name, outcome, detail, JSON.stringify(followUp), records, repairs, handled],
    },
  ]
  if (result.differences !== undefined) {
    statements.push(
      { text: 'delete from hf.difference where reconciliation = $1', params: [name] },
      { text: SAVE_DIFFERENCES, params: [name, JSON.stringify(result.differences)] },
    )
  }
  await database.transaction({ timeoutMs: TIMEOUT_MS }, (tx) => tx.queryAll(statements))
}
