/**
 * Gives services their streaming replicas, and checks the consistency level of every query.
 *
 * A service gets replicas if one of its queries may read them. It routes with the production code,
 * which learns the positions of the servers through `Connection.readWal`. Programs get the replicas
 * that the scenario declares. The nemesis makes those lag, and their reads have no level to check.
 *
 * Invariants:
 *   unused-replicas-change-no-trace: If every query reads the primary, nothing here runs or wraps anything, so the
 *     system's traces do not depend on this folder.
 *   replica-checks-ignore-the-router: The checks use only what the simulated servers did, and never the token or the
 *     telemetry of the router.
 */
import {
  assert,
  type Connection,
  type ConnectionPool,
  type Duration,
  durationMs,
  freshnessesOf,
  header,
  HoldfastError,
  type Network,
  type Service,
  type System,
  type TelemetryEvent,
  type WalState,
  type WireResponse,
} from 'holdfast/internal'
import type { ServiceParts } from '../../cluster/cluster-feature.ts'
import { classifyStatement } from '../../database/classify-statement.ts'
import type { DatabaseServer } from '../../database/server.ts'
import type { Session } from '../../database/session.ts'
import type { ProgramReplica } from '../../database/wire-session.ts'
import type { FaultTargets } from '../../kernel/faults/coverage.ts'
import type { MonitorViolation } from '../../kernel/monitor.ts'
import type { Incarnation } from '../../kernel/process.ts'
import type { SimulatedFeature } from '../simulated-feature.ts'
import type { Query } from '../../database/postgres.ts'
import { Causality, type Sender, type ServedRequest } from './causality.ts'
import { type Commit, CommitLog, latestHandlerCommit } from './commit-log.ts'
import { checkLinearizable, checkRead } from './consistency-levels.ts'
import { OwnEvents, readsOwnEvents } from './own-events.ts'
import { toProgramSession } from './program-session.ts'
import { connectToReplica, createReplicaPool, type ReplicaServer } from './replica-connection.ts'
import { type FaultContext, startReplicaFaults } from './replica-faults.ts'
import { StreamingReplica } from './streaming-replica.ts'

/** Two replicas are the fewest with which a caller can see time move backward between them. */
const REPLICAS_DEFAULT = 2
const REPLICAS_MAX = 4

/** The statement that stands for PostgreSQL's WAL functions on a primary. */
const READ_WAL = 'select /* WAL position */ 1'

/** The declaration of a replica in a scenario. */
export interface ReplicaOptions {
  /** The name of the primary database. */
  readonly of: string
  /** The maximum replication lag. */
  readonly lag: Duration
}

/** The inputs of one run. */
export interface ReadReplicasOptions extends FaultContext {
  readonly system: System
  readonly replicaCount?: Readonly<Record<string, number>> | undefined
  readonly replicas?: Readonly<Record<string, ReplicaOptions>> | undefined
  readonly onViolation: (violation: MonitorViolation) => void
}

interface Database {
  readonly log: CommitLog
  readonly servers: ReplicaServer[]
  /** The replicas that the scenario declares for programs. */
  readonly declared: StreamingReplica[]
  /** The linearizable query that has returned the latest commit. */
  linearizable?: ServedRequest
}

/** The replicas and the consistency checks of one run. */
export class ReadReplicas implements SimulatedFeature {
  readonly #options: ReadReplicasOptions
  readonly #causality: Causality | undefined
  readonly #ownEvents: OwnEvents | undefined
  readonly #databases = new Map<string, Database>()
  readonly #serverNames: string[] = []
  /** The handlers that have sent statements in each open transaction. */
  readonly #senders = new WeakMap<Session, Sender[]>()
  /** The result of each `READ_WAL`, by its array of parameters. */
  readonly #walStates = new WeakMap<readonly unknown[], WalState>()

  /** @throws HF_CONFIG_INVALID if `replicaCount` is invalid. */
  constructor(options: ReadReplicasOptions) {
    const { system, scheduler, replicaCount = {} } = options
    validateCounts(system, replicaCount)
    this.#options = options
    if (system.services.some(readsOwnEvents)) this.#ownEvents = new OwnEvents(scheduler)
    if (system.services.some(isChecked) || this.#ownEvents !== undefined)
      this.#causality = new Causality(scheduler)
  }

  get faultTargets(): Partial<FaultTargets> {
    return { streamingReplicas: this.#replicas.map(({ name }) => name) }
  }

  /** Starts the log of a server that has replicas or checked queries, and creates its service's replicas. */
  attach(server: DatabaseServer): void {
    const { system, scheduler, faults, replicaCount = {}, replicas = {} } = this.#options
    const { name } = server
    const service = system.services.find((each) => each.name === name)
    this.#serverNames.push(name)
    const hasDeclared = Object.values(replicas).some(({ of }) => of === name)
    if (!hasDeclared && (service === undefined || !isChecked(service))) return
    const log = new CommitLog(server, scheduler)
    const count =
      service !== undefined && canUseReplicas(service)
        ? (replicaCount[name] ?? REPLICAS_DEFAULT)
        : 0
    const servers = Array.from({ length: count }, (_, index): ReplicaServer => {
      const replica = new StreamingReplica(`${name}-replica-${index + 1}`, log, scheduler)
      const onRead = (query: Query, view: Commit): void =>
        this.#onRead(query, log, view, replica.name)
      return { replica, scheduler, faults, onRead, hasConflicts: true, statements: 0 }
    })
    const database = { log, servers, declared: [] }
    this.#databases.set(name, database)
    server.observer = {
      onStatement: (session, query, isSuccess) => this.#onStatement(log, session, query, isSuccess),
      onSnapshot: () => {
        log.append(undefined)
        const fork = log.head
        return () => this.#onPromote(database, fork)
      },
    }
  }

  /** @throws HF_CONFIG_INVALID if a replica names an unknown database. */
  createProgramReplicas(): readonly ProgramReplica[] {
    const { scheduler, faults, replicas = {} } = this.#options
    return Object.entries(replicas).map(([name, { of, lag }]) => {
      const database = this.#databases.get(of)
      if (database === undefined) {
        throw new HoldfastError('HF_CONFIG_INVALID', {
          detail: `replica '${name}': unknown database '${of}'. Valid databases: ${this.#serverNames.join(', ')}`,
        })
      }
      const replica = new StreamingReplica(name, database.log, scheduler)
      database.declared.push(replica)
      const server = { replica, scheduler, faults, hasConflicts: false, statements: 0 }
      return {
        name,
        lagMsMax: durationMs(lag),
        startLag: (forMs) => {
          if (!replica.hasOutage) replica.start({ kind: 'pause', forMs })
        },
        openSession: async (client) => toProgramSession(await connectToReplica(server, client)),
      }
    })
  }

  /** Adds replicas and the tracking of callers to one incarnation of a service. */
  equip(parts: ServiceParts, incarnation: Incarnation): ServiceParts {
    const causality = this.#causality
    if (causality === undefined) return parts
    const { world, connections } = parts
    const service = this.#ownEvents?.watchSubscriptions(parts.service) ?? parts.service
    const database = this.#databases.get(service.name)
    const pools = (database?.servers ?? []).map(
      (server) => [server.replica.name, createReplicaPool(server, incarnation)] as const,
    )
    const onResponse = (request: ServedRequest, { status, headers }: WireResponse): void => {
      if (status >= 300) return
      if (database !== undefined) this.#onSuccess(database, request)
      if (headers[header.degraded] === undefined) this.#report(this.#ownEvents?.check(request))
    }
    return {
      ...parts,
      service: database === undefined ? service : causality.watchStatements(service),
      world: { ...world, network: causality.watchService(world.network) },
      connections: database === undefined ? connections : this.#withReadWal(connections),
      ...(pools.length > 0 && canUseReplicas(service) && { replicas: new Map(pools) }),
      watch: (handle) => causality.watchRequests(parts, parts.watch(handle), onResponse),
    }
  }

  watchClient(network: Network): Network {
    return this.#causality?.watchClient(network) ?? network
  }

  onTelemetry(event: TelemetryEvent): void {
    if (event.type !== 'event.emitted') return
    const request = this.#causality?.request
    if (request !== undefined) this.#ownEvents?.onEmitted(request, event)
  }

  onFailover(): void {
    this.#ownEvents?.onFailover()
  }

  startFaults(): void {
    for (const replica of this.#replicas) startReplicaFaults(this.#options, replica)
  }

  dispose(): void {
    this.#causality?.dispose()
  }

  get #replicas(): readonly StreamingReplica[] {
    return [...this.#databases.values()].flatMap(({ servers }) =>
      servers.map(({ replica }) => replica),
    )
  }

  /** Makes `readWal` a real round trip, so that the faults of statements apply to it. */
  #withReadWal(pool: ConnectionPool): ConnectionPool {
    const readWal = async (connection: Connection): Promise<WalState> => {
      const params: readonly unknown[] = []
      await connection.query(READ_WAL, params)
      const state = this.#walStates.get(params)
      assert(state !== undefined, 'the server records its position whenever it runs READ_WAL')
      return state
    }
    const acquire: ConnectionPool['acquire'] = async (...args) => {
      const connection = await pool.acquire(...args)
      return Object.assign(connection, { readWal: async () => readWal(connection) })
    }
    return { ...pool, acquire }
  }

  #onStatement(log: CommitLog, session: Session, query: Query, isSuccess: boolean): void {
    const { server } = log
    const sender = this.#causality?.senderOf(query)
    const senders = this.#senders.get(session) ?? []
    if (sender !== undefined && sender.request?.operation.kind !== 'query') senders.push(sender)
    this.#senders.set(session, senders)
    if (isSuccess) this.#onRead(query, log, log.head, undefined)
    if (session.transaction.state === 'none' && server.isIdle) {
      this.#senders.delete(session)
      const writers = isSuccess && !classifyStatement(query.text).rollsBack ? senders : []
      const commit = log.append(writers[0]?.operation)
      if (commit !== undefined)
        for (const writer of writers) {
          this.#causality?.onCommit(server.name, writer, commit)
          this.#ownEvents?.onCommit(writer, commit)
        }
    }
    if (query.text === READ_WAL && query.params !== undefined)
      this.#walStates.set(query.params, log.walState(server.name))
  }

  #onRead(query: Query, log: CommitLog, view: Commit, replica: string | undefined): void {
    const request = this.#causality?.senderOf(query)?.request
    if (request === undefined) return
    // The first statement's position is the one that every isolation level is sure to have shown.
    request.seen ??= latestHandlerCommit(view)
    this.#report(checkRead({ request, log, view, replica }))
  }

  #onSuccess(database: Database, request: ServedRequest): void {
    const { operation, seen } = request
    if (operation.kind !== 'query' || operation.freshness !== 'linearizable' || seen === undefined)
      return
    this.#report(checkLinearizable(request))
    if (seen.position > (database.linearizable?.seen?.position ?? 0))
      database.linearizable = request
  }

  #onPromote({ log, servers, declared, linearizable }: Database, fork: Commit): void {
    log.promote(fork)
    for (const { replica } of servers) replica.rebuild()
    for (const replica of declared) replica.rebuild()
    if (linearizable !== undefined) this.#report(checkLinearizable(linearizable))
  }

  #report(violation: MonitorViolation | undefined): void {
    if (violation !== undefined) this.#options.onViolation(violation)
  }
}

/** A sharded service reads only its primaries. */
function isChecked(service: Service): boolean {
  return (
    !('shardBy' in service) && freshnessesOf(service.contract).some((each) => each !== 'primary')
  )
}

function canUseReplicas(service: Service): boolean {
  const levels = freshnessesOf(service.contract)
  return isChecked(service) && levels.some((each) => each !== 'primary' && each !== 'linearizable')
}

function validateCounts(system: System, counts: Readonly<Record<string, number>>): void {
  const eligible = system.services.filter(canUseReplicas).map(({ name }) => name)
  for (const [name, count] of Object.entries(counts)) {
    if (!eligible.includes(name)) {
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `replicaCount names '${name}', which is not a service with a query that may read a replica`,
        fix: "Name an unsharded service that declares a freshness weaker than 'primary'.",
      })
    }
    if (Number.isInteger(count) && count >= 0 && count <= REPLICAS_MAX) continue
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `replicaCount of '${name}' is ${count}, but must be an integer from 0 to ${REPLICAS_MAX}`,
    })
  }
}
