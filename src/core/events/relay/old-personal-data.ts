/**
 * Removes the personal data that version 0.3 has stored and later versions do not. A migration cannot do that, because
 * it must not block the tables. Each statement reads one range of blocks, and skips locked rows.
 */
import { isHeldSql } from '../../db/bucket-fence.ts'
import type { Executor } from '../../db/connection.ts'
import { boundsOf, countRanges } from '../envelope/retention.ts'

/** Locks the rows between the blocks $1 and $2 that meet a condition. */
const isAmongSql = (table: string, condition: string): string => `ctid = any(array(
  select ctid
  from ${table}
  where ctid >= $1::text::tid
    and ctid < $2::text::tid
    and case when ${condition} then ${isHeldSql()} end
  for update skip locked
))`

/** The response is JSON with only these two members, and PostgreSQL cannot parse every body. So this edits its text. */
const HEADERS_WITH_COOKIE =
  String.raw`'^(\{"headers":\{(?:"[^"]+":VALUE,)*)"set-cookie":VALUE'`.replaceAll(
    'VALUE',
    String.raw`(?:"(?:[^"\\]|\\.)*"|\[(?:"(?:[^"\\]|\\.)*",?)*\])`,
  )

const HAS_COOKIE = `kind = (select hf.inbox_kind('once'))
  and strpos(response, '"set-cookie":') > 0
  and response ~ (${HEADERS_WITH_COOKIE} || '(?<!:\\[\\])')`

/** Empties the cookies of stored responses, and removes the payloads and keys of skipped events. */
const CLEAN_INBOX = `
  update hf.inbox
  set response = case state
    when 'dead' then (response::jsonb - 'payload' - 'key')::text
    else regexp_replace(response, ${HEADERS_WITH_COOKIE}, '\\1"set-cookie":[]')
  end
  where ${isAmongSql('hf.inbox', `state = 'dead' and response ~ '"(payload|key)": ' or ${HAS_COOKIE}`)}`

/** Removes the text of the error by which an operator has selected jobs. */
const CLEAN_AUDIT = `
  update hf.audit
  set action = regexp_replace(action, ' error=.*', ' error="[redacted]"')
  where ${isAmongSql('hf.audit', `kind = 'job' and action ~ ' error=(?!"\\[redacted\\]")'`)}`

/** Removes the hashes of the unique keys of erased jobs, and the events that erased runs have received. */
const CLEAN_JOBS = `
  update hf.job
  set unique_key = null
  where ${isAmongSql('hf.job', `context->'isErased' is not null and (unique_key is not null or run_id is not null)`)}
  returning (case when run_id is not null then hf.delete_run(id) end)::text`

const STATEMENTS = { 'hf.inbox': CLEAN_INBOX, 'hf.audit': CLEAN_AUDIT, 'hf.job': CLEAN_JOBS }

/**
 * Selects a row if version 0.3 has used the database, and the latest upgrade is recent. Migration 5 is the last of that
 * version, and a new database gets all migrations at once.
 */
const MAY_HAVE_DATA = `
  select 1 as found
  from hf.migration
  where scope = 'hf'
  having min(applied_at) filter (where number > 5) - min(applied_at) > interval '1 minute'
    and max(applied_at) > now() - interval '90 days'`

/** Makes one pass over the tables, unless they cannot have such data. */
export async function removeOldPersonalData(
  executor: Executor,
  isStopping: () => boolean,
): Promise<void> {
  if ((await executor.query(MAY_HAVE_DATA, [])).rows.length === 0) return
  for (const [table, text] of Object.entries(STATEMENTS)) {
    const count = await countRanges(executor, table)
    for (let range = 0; range < count && !isStopping(); range += 1)
      await executor.query(text, boundsOf(range))
  }
}

/** Cleans one range of the inbox, for an application that has routes but no worker. */
export async function removeOldCookies(executor: Executor, range: number): Promise<void> {
  await executor.query(CLEAN_INBOX, boundsOf(range))
}
