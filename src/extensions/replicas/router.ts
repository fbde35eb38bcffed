/**
 * Routes the queries of a service that has replicas, and advances the position tokens of its callers.
 *
 * Invariants:
 *   queries-see-their-token-position: A read-your-writes query sees everything up to its token's position, or fails
 *     with HF_POSITION_LOST or HF_POSITION_INVALID. Its response reports a position that includes everything it saw, so
 *     reads are monotonic.
 *   lost-positions-are-never-satisfied: A position from a lost timeline is never satisfied by an LSN of another
 *     timeline, and it is replaced only by the response that reports the loss. A forged one costs a bounded wait.
 *   staleness-needs-no-wall-clock: A staleness bound is checked on the reading connection, and depends on no wall
 *     clock.
 *   primary-fallbacks-are-limited: A query that the primary serves in place of a replica passes the `FallbackLimiter`.
 *   positions-never-fail-commands: A command never fails because of a position.
 *
 * Based on Terry et al., Session Guarantees for Weakly Consistent Replicated Data (1994). The
 * rejected alternatives are in ADR 0055.
 */
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { WalState } from '../../core/db/wal-state.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import {
  type ResolvedFreshness,
  freshnessesOf,
  levelOf,
  stalenessBoundMs,
} from '../../calls/model/freshness.ts'
import type { ReplicaSnapshot } from './declarations/replica-snapshot.ts'
import type { Service } from '../../services/model/service.ts'
import type { ReadReason, TelemetryListener } from '../../core/telemetry/events.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import type { ReadRequest, ReplicaRouter } from '../../services/context/replicas.ts'
import { type Choice, chooseReplica, type Requirement } from './choose-replica.ts'
import { type Commits, recordCommits } from './commit-positions.ts'
import { FallbackLimiter } from './fallback-limiter.ts'
import { ReplicaMonitor } from './monitor.ts'
import { Primary, primaryPositionOf } from './primary.ts'
import { LAG_MS_MAX, provenPositionOf, Replica, shownPositionOf } from './replica.ts'
import { readOnReplica, type ReplicaResult } from './replica-read.ts'
import type { ReplicaWorld } from './server-probe.ts'
import type { ServerState } from './server-state.ts'
import {
  includes,
  isSameTimeline,
  type Position,
  type WalPosition,
} from '../../calls/positions/token.ts'
import type { PositionSession } from '../../calls/positions/session.ts'

/** The servers of one service. The router closes the replicas' pools. */
export interface RouterOptions {
  readonly service: Service
  readonly world: ReplicaWorld
  readonly connections: ConnectionPool
  readonly replicas: ReadonlyMap<string, ConnectionPool>
  readonly onTelemetry: TelemetryListener
}

const INTERVAL_MS = { min: 50, max: 1_000 }
const POOL_SIZE_DEFAULT = 10
const LATEST: Position = { kind: 'latest' }

/** Decides where each query of one service runs. */
export class ReplicaSet implements ReplicaRouter {
  readonly #options: RouterOptions
  readonly #primary: Primary
  readonly #replicas: readonly Replica[]
  readonly #monitor: ReplicaMonitor
  readonly #limiter: FallbackLimiter
  #isRunning = false

  constructor(options: RouterOptions) {
    const { service, world, connections } = options
    const intervalMs = heartbeatIntervalMs(service)
    const primary = new Primary(connections, world, intervalMs)
    const source = { work: options.service, onTelemetry: options.onTelemetry }
    const onProblem = (error: HoldfastError): void => {
      if (this.#isRunning) reportError(source, 'probe replica', error)
    }
    const replicas = Array.from(
      options.replicas,
      ([name, pool]) => new Replica(name, pool, { primary, world, onProblem }),
    )
    const onError = (error: unknown): void => reportError(source, 'write heartbeat', error)
    this.#options = options
    this.#primary = primary
    this.#replicas = replicas
    this.#monitor = new ReplicaMonitor({ primary, replicas, world, intervalMs, onError })
    this.#limiter = new FallbackLimiter(
      world.timers,
      connections.usage?.().max ?? POOL_SIZE_DEFAULT,
    )
  }

  /**
   * Checks the replicas. Call it after the migrations. A replica that is unreachable is only reported.
   *
   * @throws HF_CONFIG_INVALID if a server is not a replica of this database, and HF_DB_*.
   */
  async start(): Promise<void> {
    await this.#primary.start()
    this.#isRunning = true
    await Promise.all(this.#replicas.map(({ probe }) => probe()))
    // After a failover, a replica's URL may lead to the new primary. That must not prevent a restart.
    const hasFailedOver = (this.#primary.state.wal?.timeline ?? Infinity) > 1
    for (const { mismatch } of this.#replicas)
      if (mismatch !== undefined && !(hasFailedOver && mismatch.data === 'primary')) throw mismatch
  }

  async close(): Promise<void> {
    this.#isRunning = false
    this.#monitor.stop()
    await Promise.all(this.#replicas.map(async (replica) => replica.close()))
  }

  /** Returns the state of each replica. It never rejects. */
  async inspect(): Promise<readonly ReplicaSnapshot[]> {
    if (this.#isRunning) await this.#monitor.refreshIfIdle()
    return this.#replicas.map((replica) => replica.snapshot())
  }

  /** Runs work on the primary, and advances the session past everything that it wrote or read. */
  async track<T>(session: PositionSession, work: () => Promise<T>): Promise<T> {
    const { value, last } = await this.#record(work)
    // A replayed response can be found without a transaction.
    const position =
      last === undefined
        ? await this.#primary.readPosition().catch(() => undefined)
        : positionAfter(last)
    await this.#advance(session, position)
    return value
  }

  /** Runs a query where its level allows. @throws HF_POSITION_*, HF_OVERLOADED and its own errors */
  async read<T>(request: ReadRequest<T>): Promise<T> {
    const { freshness, session, deadline } = request
    if (freshness === 'primary' || freshness === 'linearizable')
      return this.#readOnPrimary(request, 'declared')
    this.#monitor.wake()
    const required = freshness === 'read-your-writes' ? await this.#resolve(session) : undefined
    let reason: ReadReason = 'no-position'
    if (required?.kind !== 'latest') {
      const requirement = this.#requirementOf(freshness, required)
      const bounds = { world: this.#options.world, remainingMs: deadline.remainingMs() }
      const choice = await chooseReplica(this.#replicas, requirement, bounds)
      const result = choice && (await this.#readOnReplica(request, choice, requirement, required))
      if (result !== undefined && result.miss === undefined) return result.value
      const isAnyUsable = this.#replicas.some(({ state, isFull }) => state && !isFull)
      reason = result?.miss ?? (isAnyUsable ? 'behind' : 'unavailable')
      // A forged position must not take a slot from the queries of other callers.
      if (required !== undefined && !this.#wasReached(required)) await this.#verifyNow(session)
    }
    return this.#limiter.run(deadline.remainingMs(), () => this.#readOnPrimary(request, reason))
  }

  /** Returns the position that a replica must have, or `latest` if only the primary will do. */
  async #resolve(session: PositionSession): Promise<Position | undefined> {
    const required = this.#positionIn(session)
    if (required === undefined) return undefined
    if (!this.#primary.hasPositions) return LATEST
    const known = primaryPositionOf(this.#primary.state.wal)
    if (required.kind === 'wal' && known && isSameTimeline(required, known)) {
      // Another instance may be the first to reach a primary that has restarted (restart-invalidates-earlier-beats in
      // `primary.ts`).
      if ((required.server ?? known.server) === known.server) return required
    }
    return (await this.#verifyNow(session)) ?? LATEST
  }

  #wasReached(position: WalPosition): boolean {
    return includes(primaryPositionOf(this.#primary.state.wal) ?? LATEST, position)
  }

  /** Returns the primary's position, after checking that it includes the session's. */
  async #verifyNow(session: PositionSession): Promise<WalPosition | undefined> {
    const actual = await this.#primary.readPosition()
    if (actual !== undefined) await this.#verify(session, actual)
    return actual
  }

  async #verify(session: PositionSession, actual: WalPosition): Promise<void> {
    const required = this.#positionIn(session)
    const rejection = required?.kind === 'wal' && (await this.#primary.judge(required, actual))
    if (!rejection) return
    if (rejection.isFinal) session.set(this.#options.service.name, actual)
    throw rejection.error
  }

  #requirementOf(freshness: ResolvedFreshness, required: WalPosition | undefined): Requirement {
    const boundMs = stalenessBoundMs(freshness)
    const { clock } = this.#options.world
    return (replica, state) => {
      if (!replica.follows(state)) return false
      if (required !== undefined) return includes(provenPositionOf(state) ?? LATEST, required)
      if (boundMs === undefined) return replica.lagMs <= LAG_MS_MAX
      return this.#primary.beats.stalenessMs(state.heartbeat, clock.monotonicMs()) <= boundMs
    }
  }

  async #readOnReplica<T>(
    request: ReadRequest<T>,
    { replica, state: chosen }: Choice,
    requirement: Requirement,
    required: WalPosition | undefined,
  ): Promise<ReplicaResult<T>> {
    const { service, world } = this.#options
    // A standby does not offer serializable transactions.
    const hasOneSnapshot = (service.db.isolation ?? 'read committed') !== 'read committed'
    const acceptsFirst = (state: ServerState): boolean => {
      replica.observe(state)
      // One snapshot is older than the reading, but not older than the choice of the same server.
      const isSameServer = state.wal?.incarnation === chosen.wal?.incarnation
      return requirement(replica, state) && (!hasOneSnapshot || isSameServer)
    }
    const needsFirst = required !== undefined || levelOf(request.freshness) === 'bounded-staleness'
    const checks = {
      parts: replica.parts,
      acceptsFirst: needsFirst ? acceptsFirst : undefined,
      acceptsLast: (state: ServerState) => replica.follows(state),
    }
    const isolation = hasOneSnapshot ? 'repeatable read' : 'read committed'
    const options = {
      timeoutMs: request.deadline.remainingMs(),
      readOnly: true,
      isolation,
    } as const
    const result = await replica.track(
      readOnReplica(replica.pool, world, { checks, options }, request.run),
    )
    if (result.miss === 'unavailable') void replica.probe()
    if (result.miss !== undefined) return result
    if (result.state !== undefined) {
      replica.observe(result.state)
      this.#advanceFromReplica(request, shownPositionOf(result.state))
    }
    this.#reportRead(request, replica.name, 'declared')
    return result
  }

  #advanceFromReplica({ session, freshness }: ReadRequest<unknown>, shown?: WalPosition): void {
    const { name } = this.#options.service
    const current = this.#positionIn(session)
    if (freshness === 'read-your-writes') session.set(name, shown ?? LATEST)
    else if (shown !== undefined && (current === undefined || includes(shown, current)))
      session.set(name, shown)
  }

  async #readOnPrimary<T>(request: ReadRequest<T>, reason: ReadReason): Promise<T> {
    const { session, freshness } = request
    const { value, last } = await this.#record(request.runOnPrimary)
    const position = positionAfter(last)
    if (typeof last === 'object' && last.isReplica && freshness !== 'eventual') {
      const detail = "the primary's address leads to a standby, which may be out of date"
      throw new HoldfastError('HF_DB_UNREACHABLE', { detail })
    }
    if (freshness === 'read-your-writes' && position) await this.#verify(session, position)
    if (last !== undefined) await this.#advance(session, position)
    this.#reportRead(request, undefined, reason)
    return value
  }

  async #record<T>(work: () => Promise<T>): Promise<Commits & { readonly value: T }> {
    return this.#primary.hasPositions
      ? recordCommits(work)
      : { value: await work(), last: 'unknown' }
  }

  /**
   * A position that the primary lacks stays, so that a read-your-writes query reports it
   * (lost-positions-are-never-satisfied).
   */
  async #advance(session: PositionSession, position: WalPosition | undefined): Promise<void> {
    const current = this.#positionIn(session)
    if (position !== undefined && current?.kind === 'wal') {
      const rejection = await this.#primary.judge(current, position).catch(() => 'undecided')
      if (rejection !== undefined) return
    }
    session.set(this.#options.service.name, position ?? LATEST)
  }

  #positionIn(session: PositionSession): Position | undefined {
    return session.token.get(this.#options.service.name)
  }

  #reportRead(
    request: ReadRequest<unknown>,
    replica: string | undefined,
    reason: ReadReason,
  ): void {
    const { operation, freshness, traceId } = request
    const [service, level] = [this.#options.service.name, levelOf(freshness)]
    const type = 'query.routed'
    this.#options.onTelemetry({ type, service, operation, level, replica, reason, traceId })
  }
}

function positionAfter(last: WalState | 'unknown' | undefined): WalPosition | undefined {
  return last === 'unknown' ? undefined : primaryPositionOf(last)
}

/** A replica is known to be current only up to the last beat, so several must fit into each bound. */
function heartbeatIntervalMs({ contract }: Service): number {
  const boundsMs = freshnessesOf(contract).map((each) => stalenessBoundMs(each) ?? Infinity)
  return Math.max(INTERVAL_MS.min, Math.min(INTERVAL_MS.max, ...boundsMs.map((ms) => ms / 4)))
}
