/**
 * Gives the target of a move the records that apply to every bucket of a shard.
 *
 * A release or an operator writes them to the shards that exist at the time. A shard that joined
 * later lacks them, and would, for example, write no events for a subscription that was rolled back.
 * The target only gains records, because its other buckets depend on those that it has.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import type { Transaction } from '../../../core/db/database.ts'

const TABLES = ['subscription', 'idempotency_scope', 'workflow_start'] as const

/** The rows of each table, as a JSON array. */
export type ShardSettings = Readonly<Record<(typeof TABLES)[number], string>>

const SELECT_SETTINGS = `select ${TABLES.map(
  (table) =>
    `(select coalesce(json_agg(each order by each::text), '[]')::text from hf.${table} as each) as ${table}`,
).join(', ')}`

const given = (table: keyof ShardSettings): string =>
  `json_populate_recordset(null::hf.${table}, $1::text::json) as given`

const MISSING_SUBSCRIPTIONS = `select * from ${given('subscription')}
  where (edge, event) not in (select edge, event from hf.subscription)`

/** Reads the source's records. */
export async function readSettings(tx: Transaction): Promise<ShardSettings> {
  const [settings] = (await tx.query<ShardSettings>(SELECT_SETTINGS)).rows
  assert(settings !== undefined, 'a select without a table returns a row')
  return settings
}

/** Adds the records that the target lacks. A new subscription blocks its emitters until `tx` ends. */
export async function addSettings(tx: Transaction, settings: ShardSettings): Promise<void> {
  const [missing] = await tx.queryAll([
    { text: `select from (${MISSING_SUBSCRIPTIONS}) as missing`, params: [settings.subscription] },
    ...(['idempotency_scope', 'workflow_start'] as const).map((table) => ({
      text: `insert into hf.${table} select * from ${given(table)} on conflict do nothing`,
      params: [settings[table]],
    })),
  ])
  // Even an insert of no rows would lock the view of the active subscriptions.
  if (missing?.rows.length === 0) return
  await tx.query(`insert into hf.subscription ${MISSING_SUBSCRIPTIONS} on conflict do nothing`, [
    settings.subscription,
  ])
}
