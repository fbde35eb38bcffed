/**
 * The statements that ask a server what it is and how far it is. They need no privileges and no
 * session state.
 */
import type { Connection, Statement } from '../../core/db/connection.ts'
import { OPTIMIZATION_FENCE } from '../../core/db/planner-hints.ts'
import { qualify } from '../../core/db/framework-schema.ts'
import { runTogether } from '../../core/db/pooled-connection.ts'
import type { WalState } from '../../core/db/wal-state.ts'
import { assert } from '../../core/base/errors/assert.ts'
import type { Rows } from '../../core/model/executor.ts'

/** The latest row of `hf.heartbeat` that a server has. */
export interface Beat {
  /** Identifies one timeline of one database, between two starts of its primary. */
  readonly id: string
  readonly timeline: number
  readonly beat: bigint
  readonly lsn: bigint
}

/** What a server has reported. */
export interface ServerState {
  readonly database: string
  readonly isReplica: boolean
  /** `undefined` if the server does not offer the WAL functions. */
  readonly wal: WalState | undefined
  /** `undefined` if it was not asked for, or the server has none yet. */
  readonly heartbeat: Beat | undefined
}

/** Selects the parts of the state to read. */
export interface StateParts {
  readonly wal: boolean
  readonly heartbeat: boolean
}

/**
 * On a primary, this is the insert position, because an asynchronous commit is visible before it is
 * flushed. At the start of a page it points behind the page header, which a replica never reports.
 * No record ends twice within 40 bytes, so such positions are rounded down on all servers.
 *
 * A replica's timeline is read after its position, so that it cannot be older. It is null without
 * `pg_read_all_stats`. Only a server that was a standby has a receive position, and on any other
 * the replay position would be the end of a crash recovery.
 */
const WAL = `
  select (select system_identifier::text from pg_control_system()) as cluster,
    extract(epoch from pg_postmaster_start_time())::text as incarnation,
    (bytes - case when bytes % block <= 40 then bytes % block else 0 end)::text as lsn,
    case when standby then (select received_tli from pg_stat_wal_receiver where status = 'streaming')
      else ('x' || left(pg_walfile_name(here), 8))::bit(32)::int end as timeline,
    standby and pg_last_wal_receive_lsn() is distinct from here as "isReplaying",
    case when not standby and pg_last_wal_receive_lsn() is not null
      then (pg_last_wal_replay_lsn() - '0/0')::text end as "promotedAtLsn"
  from (select pg_is_in_recovery() as standby, current_setting('wal_block_size')::int as block,
      case when pg_is_in_recovery() then pg_last_wal_replay_lsn()
        else pg_current_wal_insert_lsn() end as here ${OPTIMIZATION_FENCE}) as server,
    lateral (select here - '0/0' as bytes) as converted`

const HEARTBEAT = `
  select id::text as "beatId", timeline::int as "beatTimeline", beat::text, lsn::text as "beatLsn"
  from hf.heartbeat order by heartbeat.beat desc limit 1`

type StateRow = { readonly database: string; readonly isReplica: boolean } & (
  | { readonly cluster?: undefined }
  | {
      readonly cluster: string
      readonly incarnation: string
      readonly lsn: string
      readonly timeline: number | null
      readonly isReplaying: boolean
      readonly promotedAtLsn: string | null
    }
) &
  (
    | { readonly beatId?: null }
    | {
        readonly beatId: string
        readonly beatTimeline: number
        readonly beat: string
        readonly beatLsn: string
      }
  )

/** The texts by schema and parts. A process has one schema for each service. */
const texts = new Map<string, string>()

function stateStatement({ schema = 'hf' }: Connection, { wal, heartbeat }: StateParts): Statement {
  const key = `${schema} ${wal} ${heartbeat}`
  let text = texts.get(key)
  if (text === undefined) {
    text = `select * from (select current_database()::text as database,
      pg_is_in_recovery() as "isReplica") as identity`
    if (wal) text += ` cross join (${WAL}) as wal`
    if (heartbeat) text += ` left join (${qualify(HEARTBEAT, schema)}) as latest on true`
    texts.set(key, text)
  }
  return { text, params: [], isPlannedOnce: true }
}

function parseWal(row: StateRow): WalState | undefined {
  if (row.cluster === undefined) return undefined
  const { cluster, incarnation, isReplica, isReplaying } = row
  const promotedAtLsn = row.promotedAtLsn === null ? undefined : BigInt(row.promotedAtLsn)
  const [timeline, lsn] = [row.timeline ?? undefined, BigInt(row.lsn)]
  return { cluster, incarnation, isReplica, timeline, lsn, isReplaying, promotedAtLsn }
}

function parseState(result: Rows<unknown> | undefined, simulated?: WalState): ServerState {
  // The statement determines the row type.
  const row = result?.rows[0] as StateRow | undefined
  assert(row !== undefined, 'the state of a server has one row')
  const wal = simulated ?? parseWal(row)
  const heartbeat =
    typeof row.beatId === 'string'
      ? {
          id: row.beatId,
          timeline: row.beatTimeline,
          beat: BigInt(row.beat),
          lsn: BigInt(row.beatLsn),
        }
      : undefined
  return { database: row.database, isReplica: wal?.isReplica ?? row.isReplica, wal, heartbeat }
}

/**
 * Reads the server's state between two groups of statements, in the same round trip. `results` are
 * those of both groups.
 */
export async function readStateBetween<Row>(
  connection: Connection,
  parts: StateParts,
  before: readonly Statement[] = [],
  after: readonly Statement[] = [],
): Promise<{ readonly state: ServerState; readonly results: readonly Rows<Row>[] }> {
  if (connection.readWal === undefined) {
    const all = await runTogether<Row>(connection, [
      ...before,
      stateStatement(connection, parts),
      ...after,
    ])
    return { state: parseState(all[before.length]), results: all.toSpliced(before.length, 1) }
  }
  const statement = stateStatement(connection, { ...parts, wal: false })
  const head = await runTogether<Row>(connection, [...before, statement])
  const state = parseState(head.at(-1), parts.wal ? await connection.readWal() : undefined)
  const tail = after.length === 0 ? [] : await runTogether<Row>(connection, after)
  return { state, results: [...head.slice(0, -1), ...tail] }
}
