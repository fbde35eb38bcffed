/**
 * The primary of a service that has replicas: writes heartbeats, and reports its position.
 *
 * Invariants:
 *   beats-never-wait-for-standbys: A beat never waits for a standby, so it cannot hang when the quorum is missing.
 *   concurrent-beats-are-shared: At most one beat and one request for the position are in progress, however many
 *     callers ask.
 *   restart-invalidates-earlier-beats: Beats from before a restart of the primary prove nothing after it. It may have
 *     been restored from a snapshot, and then reuses the timeline, LSNs and beats that a replica already has.
 */
import type { Connection, ConnectionPool } from '../../core/db/connection.ts'
import { qualify } from '../../core/db/framework-schema.ts'
import { runTogether } from '../../core/db/pooled-connection.ts'
import type { WalState } from '../../core/db/wal-state.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { hash32 } from '../../core/http/hash.ts'
import { BeatHistory } from './beat-history.ts'
import { identifyServer, type ReplicaWorld, withConnection } from './server-probe.ts'
import { readStateBetween, type ServerState } from './server-state.ts'
import { coalesce } from './coalesce.ts'
import { judgePosition, type Rejection, type Timeline } from './timelines.ts'
import { isSameTimeline, type WalPosition } from '../../calls/positions/token.ts'

const BEGIN = 'begin isolation level read committed; set local synchronous_commit = local'

/** A new row continues the counter, so the highest beat identifies the current timeline. */
const BEAT = `
  insert into hf.heartbeat as own (cluster, timeline, beat, lsn, promoted_at_lsn, incarnation)
  select $1, $2, coalesce(max(beat), 0) + 1, $3, $4, coalesce($5, extract(epoch from pg_postmaster_start_time())::text)
  from hf.heartbeat
  on conflict (cluster, timeline) do update
    set beat = greatest(own.beat + 1, excluded.beat), lsn = greatest(own.lsn, excluded.lsn),
      id = case when own.incarnation = excluded.incarnation then own.id else excluded.id end,
      incarnation = excluded.incarnation
  returning id::text, beat::text`

const TIMELINES = `
  select timeline::int, lsn::text, promoted_at_lsn::text as "promotedAtLsn"
  from hf.heartbeat where cluster = $1 order by heartbeat.timeline desc limit 100`

interface TimelineRow {
  readonly timeline: number
  readonly lsn: string
  readonly promotedAtLsn: string | null
}

/** Returns the position of a primary, or `undefined` if the server is none or does not tell. */
export function primaryPositionOf(wal: WalState | undefined): WalPosition | undefined {
  if (wal?.timeline === undefined || wal.isReplica) return undefined
  const { cluster, timeline, lsn, incarnation } = wal
  return { kind: 'wal', cluster, timeline, lsn, server: hash32(incarnation).toString(16) }
}

/** One process's view of the primary. */
export class Primary {
  readonly beats: BeatHistory
  /** Writes a heartbeat. @throws HF_DB_* */
  readonly beat: () => Promise<void> = coalesce(async () => this.#beat())
  /** Returns a position that includes every commit before this call. @throws HF_DB_* */
  readonly readPosition: () => Promise<WalPosition | undefined> = coalesce(async () => {
    const { wal } = await withConnection(this.#pool, this.#world, this.#readState)
    if (wal?.isReplica === false && wal.incarnation !== this.state.wal?.incarnation)
      this.beats.clear()
    return primaryPositionOf(wal)
  })
  readonly #pool: ConnectionPool
  readonly #world: ReplicaWorld
  #state: ServerState | undefined
  #timelines: readonly Timeline[] = []

  constructor(pool: ConnectionPool, world: ReplicaWorld, intervalMs: number) {
    this.#pool = pool
    this.#world = world
    this.beats = new BeatHistory(intervalMs)
  }

  /** The state at the latest beat. */
  get state(): ServerState {
    assert(this.#state !== undefined, 'the primary is identified before it is used')
    return this.#state
  }

  /** False before `start`, and if the server does not offer the WAL functions. */
  get hasPositions(): boolean {
    return this.#state?.wal !== undefined
  }

  /** Identifies the server and writes the first beat. @throws HF_DB_* */
  async start(): Promise<void> {
    this.#state = await identifyServer(this.#pool, this.#world)
    await this.beat()
  }

  /** Judges a token's position against one that was just read on the primary. @throws HF_DB_* */
  async judge(required: WalPosition, actual: WalPosition): Promise<Rejection | undefined> {
    if (!isSameTimeline(required, actual) && !this.#knows(actual)) {
      await this.beat()
      if (!this.#knows(actual))
        throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the primary is changing' })
    }
    return judgePosition(required, actual, this.#timelines)
  }

  #knows(position: WalPosition): boolean {
    const known = primaryPositionOf(this.state.wal)
    return known !== undefined && isSameTimeline(known, position)
  }

  readonly #readState = async (connection: Connection): Promise<ServerState> =>
    (await readStateBetween(connection, { wal: this.hasPositions, heartbeat: false })).state

  async #beat(): Promise<void> {
    const sentMs = this.#world.clock.monotonicMs()
    await withConnection(this.#pool, this.#world, async (connection) => {
      const parts = { wal: this.hasPositions, heartbeat: false }
      const { state } = await readStateBetween(connection, parts, [{ text: BEGIN }])
      const {
        cluster = '',
        timeline = 0,
        lsn = 0n,
        promotedAtLsn,
        incarnation = null,
      } = state.wal ?? {}
      const { schema = 'hf' } = connection
      const params = [
        cluster,
        timeline,
        String(lsn),
        promotedAtLsn?.toString() ?? null,
        incarnation,
      ]
      const [written, history] = await runTogether<unknown>(connection, [
        { text: qualify(BEAT, schema), params },
        { text: qualify(TIMELINES, schema), params: [cluster] },
        { text: 'commit', params: [] },
      ])
      // The statements determine the row types.
      const row = written?.rows[0] as { readonly id: string; readonly beat: string }
      this.#timelines = ((history?.rows ?? []) as readonly TimelineRow[]).map(parseTimeline)
      this.#state = state
      this.beats.record({ id: row.id, beat: BigInt(row.beat) }, sentMs)
    })
  }
}

function parseTimeline({ timeline, lsn, promotedAtLsn }: TimelineRow): Timeline {
  return {
    timeline,
    lsn: BigInt(lsn),
    promotedAtLsn: promotedAtLsn === null ? undefined : BigInt(promotedAtLsn),
  }
}
