/**
 * Checks a database's synchronous standbys against the declared durability, without writing.
 *
 * Every role sees the names of the connected standbys, which can prove that too few are connected.
 * Only their state proves that there are enough, and it is hidden without `pg_read_all_stats`.
 */
import type { Database } from '../../../core/db/database.ts'
import { INSPECT_QUORUM, type QuorumStatus } from '../../../core/db/quorum-sql.ts'
import type { Durability } from '../../../core/model/executor.ts'
import { fail, pass, unknown, type Verdict } from '../../../cli/doctor/check.ts'
import { readRow, readRows } from '../../../cli/doctor/read-rows.ts'

interface Settings {
  readonly names: string
  readonly commit: string
}

interface Standby {
  readonly name: string
  /** `null` if the role may not see it. */
  readonly isSynchronous: boolean | null
}

const SETTINGS = `select current_setting('synchronous_standby_names') as names,
  current_setting('synchronous_commit') as commit`

const STANDBYS = `select lower(application_name) as name,
  state = 'streaming' and sync_state in ('sync', 'quorum') as "isSynchronous" from pg_stat_replication`

const START_STANDBYS =
  'Start the standbys, and check that the application_name in their primary_conninfo is listed in synchronous_standby_names.'

/** Parses `synchronous_standby_names`: `[FIRST | ANY] n (a, b)`, or a plain list that requires one. */
export function parseStandbyNames(text: string): {
  readonly required: number
  readonly names: readonly string[]
} {
  const [, count = '1', list = text] =
    /^\s*(?:(?:any|first)\s+)?(\d+)\s*\((.*)\)\s*$/is.exec(text) ?? []
  const names = (list.match(/"(?:[^"]|"")*"|[^\s,"]+/g) ?? []).map((name) =>
    name
      .replace(/^"(.*)"$/s, '$1')
      .replaceAll('""', '"')
      .toLowerCase(),
  )
  return { required: Number(count), names }
}

/** Missing standbys fail the check even without the declaration, because commits then hang. */
export async function checkStandbys(
  database: Database,
  durability: Durability | undefined,
): Promise<Verdict> {
  const settings = await readRow<Settings>(database, SETTINGS)
  if (durability !== 'quorum' && settings.commit === 'off') {
    const fix = "Set synchronous_commit = on for the role, or declare durability: 'quorum'."
    return fail('synchronous_commit is off, so a crash loses acknowledged writes', fix)
  }
  if (settings.names === '') {
    if (durability !== 'quorum') return pass('no quorum is declared or configured')
    const fix =
      "Add two standbys, and set synchronous_standby_names = 'ANY 1 (a, b)' to their names."
    return fail("durability is 'quorum', but synchronous_standby_names is empty", fix)
  }
  const { waiting } = await readRow<QuorumStatus>(database, INSPECT_QUORUM)
  if (waiting > 0) return fail(`commits are waiting for a standby (${waiting})`, START_STANDBYS)
  const { required, names } = parseStandbyNames(settings.names)
  const listed = (await readRows<Standby>(database, STANDBYS)).filter(
    ({ name }) => names.includes('*') || names.includes(name),
  )
  const usable = listed.filter(({ isSynchronous }) => isSynchronous !== false)
  const counts = `${usable.length} connected, ${required} required by '${settings.names}'`
  if (usable.length < required) return fail(`too few standbys: ${counts}`, START_STANDBYS)
  if (usable.every(({ isSynchronous }) => isSynchronous === true)) return pass(counts)
  return unknown(
    `${counts}, but this role cannot see whether they are synchronous`,
    'Run the command with a role that is a member of pg_read_all_stats.',
  )
}
