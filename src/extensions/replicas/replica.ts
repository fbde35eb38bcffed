/**
 * One process's view of one replica: whether it can be used, and how far it is.
 */
import type { ConnectionPool } from '../../core/db/connection.ts'
import { databaseError } from '../../core/db/sqlstate.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ReplicaSnapshot } from './declarations/replica-snapshot.ts'
import type { Primary } from './primary.ts'
import type { ReplicaResult } from './replica-read.ts'
import {
  findMismatch,
  identifyServer,
  IS_PRIMARY,
  type ReplicaWorld,
  withConnection,
} from './server-probe.ts'
import { readStateBetween, type ServerState, type StateParts } from './server-state.ts'
import { coalesce } from './coalesce.ts'
import type { WalPosition } from '../../calls/positions/token.ts'

/** A replica that lags by more serves only queries that declare a bound, or whose token it has. */
export const LAG_MS_MAX = 60_000

/** The queries that may wait for a connection to one replica. */
const WAITERS_MAX = 32

/** Returns the position up to which a replica certainly has the primary's history. */
export function provenPositionOf({ wal, heartbeat }: ServerState): WalPosition | undefined {
  if (wal === undefined || heartbeat === undefined) return undefined
  // Without its timeline, the replica's LSN could be that of a later one (ADR 0055).
  const lsn = wal.timeline === heartbeat.timeline ? wal.lsn : heartbeat.lsn
  return { kind: 'wal', cluster: wal.cluster, timeline: heartbeat.timeline, lsn }
}

/** Returns a position that includes everything that a replica has shown. */
export function shownPositionOf({ wal, heartbeat }: ServerState): WalPosition | undefined {
  if (wal === undefined || heartbeat === undefined) return undefined
  // A commit becomes visible before the replay position passes it.
  const lsn = wal.isReplaying ? wal.lsn + 1n : wal.lsn
  return { kind: 'wal', cluster: wal.cluster, timeline: heartbeat.timeline, lsn }
}

/** What a replica needs from its service. */
export interface ReplicaOptions {
  readonly primary: Primary
  readonly world: ReplicaWorld
  /** Called when the replica becomes unusable, or the reason changes. */
  readonly onProblem: (error: HoldfastError) => void
}

/** A replica and its connections. */
export class Replica {
  readonly name: string
  readonly pool: ConnectionPool
  /** Refreshes the state. It never rejects, and takes a bounded time. */
  readonly probe: () => Promise<void> = coalesce(async () => this.#probe())
  /** The latest state, or `undefined` while the replica is unusable. */
  state: ServerState | undefined
  /** The lag when `state` was read. */
  lagMs = 0
  readonly #options: ReplicaOptions
  /** Probes have their own connection, so that a busy replica is not taken for a dead one. */
  readonly #probePool: ConnectionPool
  readonly #reads = new Set<() => void>()
  readonly #readsMax: number
  #hasWal = false
  #problem: HoldfastError | undefined

  constructor(name: string, pool: ConnectionPool, options: ReplicaOptions) {
    this.name = name
    this.pool = pool
    this.#options = options
    this.#probePool = pool.openDedicated?.() ?? pool
    this.#readsMax = (pool.usage?.().max ?? 0) + WAITERS_MAX
  }

  /** The parts of the state that this server offers. */
  get parts(): StateParts {
    return { wal: this.#hasWal, heartbeat: true }
  }

  /** The number of reads in progress. */
  get load(): number {
    return this.#reads.size
  }

  get isFull(): boolean {
    return this.#reads.size >= this.#readsMax
  }

  /** Set if the server is not a replica of the service's database. */
  get mismatch(): HoldfastError | undefined {
    return this.#problem?.code === 'HF_CONFIG_INVALID' ? this.#problem : undefined
  }

  /** True if a server in this state follows the primary's current timeline and has its schema. */
  follows({ isReplica, wal, heartbeat }: ServerState): boolean {
    const { primary, world } = this.#options
    const isSwitching = wal?.timeline !== undefined && wal.timeline !== heartbeat?.timeline
    if (!isReplica || isSwitching) return false
    return primary.beats.stalenessMs(heartbeat, world.clock.monotonicMs()) < Infinity
  }

  /** Records a state that a read has seen, unless its snapshot is older than the known state. */
  observe(state: ServerState): void {
    const known = this.state?.heartbeat
    if (known !== undefined && known.beat <= (state.heartbeat?.beat ?? 0n)) this.#setState(state)
  }

  /** Counts a read, and abandons it if a probe finds that the replica no longer responds. */
  async track<T>(read: Promise<ReplicaResult<T>>): Promise<ReplicaResult<T>> {
    const { promise, resolve, reject } = Promise.withResolvers<ReplicaResult<T>>()
    const abandon = (): void => resolve({ miss: 'unavailable' })
    this.#reads.add(abandon)
    read.finally(() => this.#reads.delete(abandon)).then(resolve, reject)
    return promise
  }

  snapshot(): ReplicaSnapshot {
    const { name, state, lagMs } = this
    if (state === undefined) {
      const detail = this.#problem?.detail ?? 'it has not been probed yet'
      return { name, state: this.mismatch === undefined ? 'unreachable' : 'mismatch', detail }
    }
    const [own, primary] = [state.wal, this.#options.primary.state.wal]
    const bytes = own && primary && Math.max(0, Number(primary.lsn - own.lsn))
    return {
      name,
      state: this.follows(state) && lagMs <= LAG_MS_MAX ? 'ready' : 'behind',
      lagMs: Math.round(lagMs),
      ...(bytes === undefined ? {} : { lagBytes: bytes }),
      ...(own?.timeline === undefined ? { detail: describeLimit(state) } : {}),
    }
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(new Set([this.pool, this.#probePool]), (pool) => pool.close()))
  }

  #setState(state: ServerState): void {
    const { primary, world } = this.#options
    this.state = state
    this.lagMs = primary.beats.lagMs(state.heartbeat, world.clock.monotonicMs())
  }

  async #probe(): Promise<void> {
    const { primary, world, onProblem } = this.#options
    const verify = (state: ServerState): ServerState => {
      const mismatch = findMismatch(primary.state, state)
      if (mismatch !== undefined) throw mismatchError(this.name, mismatch)
      return state
    }
    try {
      // Another database may have no heartbeat table, so the identity is checked without it.
      if (this.state === undefined)
        this.#hasWal = verify(await identifyServer(this.#probePool, world)).wal !== undefined
      const { state } = await withConnection(this.#probePool, world, (connection) =>
        readStateBetween(connection, this.parts),
      )
      this.#setState(verify(state))
      this.#problem = undefined
    } catch (cause) {
      const error = toProblem(this.name, databaseError(cause))
      if (error.code !== this.#problem?.code) onProblem(error)
      this.state = undefined
      this.#problem = error
      for (const abandon of this.#reads) abandon()
    }
  }
}

function describeLimit({ wal }: ServerState): string {
  return wal === undefined
    ? 'it does not report WAL positions, so the primary serves the queries that have a position token'
    : 'it does not report its timeline, so it honors a position token only after the next heartbeat: it is not streaming, or the role lacks pg_read_all_stats'
}

function mismatchError(name: string, mismatch: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${name} is not a replica of the service's database: ${mismatch}`,
    data: mismatch === IS_PRIMARY ? 'primary' : 'foreign',
    fix: 'Set DATABASE_REPLICA_URL to streaming standbys of the primary, with the same database name (docs/services/consistency.md).',
  })
}

function toProblem(name: string, error: HoldfastError): HoldfastError {
  if (error.code === 'HF_CONFIG_INVALID') return error
  return new HoldfastError('HF_DB_UNREACHABLE', {
    detail: `the replica ${name} is not used: ${error.detail}`,
    fix: 'Check it with `holdfast doctor`. Until it recovers, other replicas or the primary serve its queries.',
    cause: error,
  })
}
