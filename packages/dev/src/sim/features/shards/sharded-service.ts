/**
 * The simulated shards of one service: their servers, their faults and their built-in checks.
 *
 * The service's processes run the production router, and two further processes run the production
 * mover. Nothing here exists for a service that is not sharded, so its seeds are not affected.
 *
 * Invariants:
 *   seed-decides-initial-placement: With an odd seed, the first shard starts with all buckets, as after an existing
 *     service has been declared as sharded. The rehearsal sees the most then. An even seed starts with the buckets
 *     spread, as in a new service.
 *   database-crash-loses-no-commit: A crashed database loses its connections and open transactions, but no commit.
 */
import {
  type ConnectionPool,
  createMover,
  type MoveCheck,
  openDatabase,
  type Service,
  SHARD_SIMULATOR_SQL as SQL,
  type Sharding,
} from 'holdfast/internal'
import { createQueryRunner } from '../../database/execute.ts'
import type { Postgres } from '../../database/postgres.ts'
import { DatabaseContext } from '../../database/server-clock.ts'
import { createConnectionPool, type DatabaseServer } from '../../database/server.ts'
import type { Faults } from '../../kernel/faults/fault.ts'
import type { ClusterBuilder } from '../../cluster/cluster-feature.ts'
import { chooseDownMs, maybeCrashAtCommit } from '../../cluster/nemesis.ts'
import type { CheckedDatabase } from '../../checks/invariants/invariants.ts'
import type { ViolationKind } from '../../checks/violation.ts'
import type { Incarnation, Process } from '../../kernel/process.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import { type Allow, isAllowed } from '../../checks/verdict/allow.ts'
import { nameShardCheck } from './check-names.ts'
import { CombinedDatabase } from './combined-database.ts'
import { MoveNemesis } from './move-nemesis.ts'
import { Operator } from './operator.ts'
import { Ownership } from './ownership.ts'
import { Rehearsal } from './rehearsal.ts'
import { applicationTablesOf, shardDatabaseName, type SimulatedShard } from './shard-plan.ts'
import type { PreparedShards } from '../../cluster/prepared-database.ts'

/** Scales the probability of a database's crash at a commit. The mover's commits are few. */
const DATABASE_CRASH_WEIGHT = { service: 0.1, mover: 0.5 }

/** The parts of a run that a sharded service uses. */
export interface ShardRunContext {
  readonly seed: number
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly allow?: Allow | undefined
  readonly onViolation: (kind: ViolationKind, check: string, detail: string) => void
}

/** A sharded service with its migrated databases, and the cluster's factories. */
export interface ShardedServiceParts extends ClusterBuilder {
  readonly service: Service
  readonly sharding: Sharding
  readonly first: Postgres
  readonly prepared: PreparedShards
}

/** The shards of one service in one run. */
export class ShardedService {
  readonly name: string
  readonly shards: readonly SimulatedShard[]
  /** The databases that checks can read, by name. */
  readonly views: readonly (readonly [string, CheckedDatabase])[]
  readonly #run: ShardRunContext
  readonly #ownership: Ownership
  readonly #operators: readonly Operator[]
  readonly #crashed = new Set<DatabaseServer>()

  constructor(run: ShardRunContext, parts: ShardedServiceParts) {
    const { service, sharding, prepared } = parts
    const { name } = service
    this.#run = run
    this.name = name
    const rehearsal = new Rehearsal({
      service: name,
      tables: applicationTablesOf(sharding),
      onBucketUsed: (bucket) => nemesis.onBucketUsed(bucket),
      report: (operation, detail) => {
        if (isAllowed(run.allow, operation, detail)) return
        run.onViolation('handler', nameShardCheck(operation, 'ownRows'), detail)
      },
    })
    const shards = this.#createShards(parts, rehearsal)
    const ownership = new Ownership(sharding, shards)
    const mover = this.#createOperator(`${name}-mover`, parts)
    const reverter = this.#createOperator(`${name}-reverter`, parts)
    const nemesis = new MoveNemesis({
      ...run,
      service: name,
      shards,
      ownership,
      mover,
      reverter,
      isDisturbed: () => run.faults.isActive || shards.some(({ server }) => !server.isReachable),
      onRefused: (detail) => this.#violate('movable', detail),
    })
    const observer = new DatabaseContext(`db:${name} combined`, run.seed, run.scheduler)
    const runCombined = createQueryRunner(prepared.combined, observer, run.seed)
    this.shards = shards
    this.#ownership = ownership
    this.#operators = [mover, reverter]
    this.views = [
      [name, new CombinedDatabase({ name, sharding, shards, ownership, run: runCombined })],
      ...shards.map((shard) => [`${name}/${shard.name}`, shard.server] as const),
    ]
  }

  /** The processes that run the mover. Each starts when it is first needed. */
  get movers(): readonly Process[] {
    return this.#operators.map(({ process }) => process)
  }

  /** Describes the moves and the restarts of databases that have not finished. */
  get pendingWork(): readonly string[] {
    return [
      ...this.#operators.flatMap(({ pendingWork }) => pendingWork),
      ...[...this.#crashed].map(({ name }) => `the database ${name} is down`),
    ]
  }

  /** Returns one process's pools, by the name of the shard. `first` is that of the first shard. */
  connect(client: Incarnation, first?: ConnectionPool): ReadonlyMap<string, ConnectionPool> {
    return new Map(
      this.shards.map(({ name, server }, index) => [
        name,
        (index === 0 ? first : undefined) ?? createConnectionPool(server, client),
      ]),
    )
  }

  /** True while no shard has an open transaction. */
  get isIdle(): boolean {
    return this.shards.every(({ server }) => server.isIdle && !server.hasUncommittedWrites)
  }

  /**
   * Sets the initial placement (seed-decides-initial-placement). Call it after the service has started, before the
   * workload.
   */
  begin(): void {
    const [first, ...others] = this.shards
    if (first !== undefined && others.length > 0 && this.#run.seed % 2 === 1) {
      for (const { server } of others) server.write(SQL.disownAllBuckets)
      first.server.write(SQL.routeAllBuckets, [first.name])
      first.server.write(SQL.ownAllBuckets)
    }
    for (const { server } of this.shards.toReversed()) this.#refresh(server)
  }

  /** Reports that a database, which may belong to another service, has lost commits. */
  onFailover(database: string): void {
    for (const { server } of this.shards) if (server.name === database) this.#refresh(server)
  }

  /** Makes the final checks. Call it when the system is quiescent. */
  finish(): void {
    if (!this.isIdle) return
    this.#violate('settled', this.#ownership.findUnsettled())
    this.#violate('noLeftovers', this.#ownership.findLeftovers())
  }

  #createShards(parts: ShardedServiceParts, rehearsal: Rehearsal): readonly SimulatedShard[] {
    const { names, others } = parts.prepared
    return [parts.first, ...others].map((postgres, index) => {
      const name = names[index] ?? ''
      const server: DatabaseServer = parts.addServer(
        { name: shardDatabaseName(this.name, names, name), postgres },
        {
          wrapRunner: (run) => rehearsal.wrap(run, postgres),
          watchStatement: (query) => rehearsal.watch(query),
          onCommit: (ordinal, client) => this.#onCommit(server, ordinal, client),
        },
      )
      return { name, server }
    })
  }

  #createOperator(name: string, { service, addProcess }: ShardedServiceParts): Operator {
    return new Operator({
      scheduler: this.#run.scheduler,
      addProcess: (main) => addProcess(name, main, { isFramework: true }),
      createMover: (client) => {
        const { world } = client
        const shards = [...this.connect(client)].map(([shard, pool]) => ({
          name: shard,
          database: openDatabase(pool, world),
        }))
        return createMover({ service, world, shards, onChecked: (check) => this.#onChecked(check) })
      },
    })
  }

  /** The simulated mover uses `held`, but one in production refuses more tables. */
  #onChecked({ problems, logicalProblems }: MoveCheck): void {
    const reported = logicalProblems.filter(
      (each) => !isAllowed(this.#run.allow, `${this.name} move`, each),
    )
    if (reported.length > 0) this.#violate('movable', [...problems, ...reported].join('; '))
  }

  #onCommit(server: DatabaseServer, ordinal: number, client: Incarnation): void {
    this.#refresh(server)
    const isMover = this.movers.includes(client.process)
    if (isMover) maybeCrashAtCommit(this.#run, client.process, ordinal, server.name)
    const target = `db:${server.name} at commit`
    const weight = DATABASE_CRASH_WEIGHT[isMover ? 'mover' : 'service']
    if (
      this.#crashed.has(server) ||
      !this.#run.faults.maybeInject('crash', target, ordinal, weight)
    )
      return
    const { scheduler } = this.#run
    const restart = (): void => {
      server.acceptConnections()
      this.#crashed.delete(server)
    }
    this.#crashed.add(server)
    scheduler.at({
      afterUs: 0,
      label: `crash db:${server.name}`,
      run: () => server.disconnectAll(),
    })
    const afterUs = chooseDownMs(this.#run, target, ordinal) * 1_000
    scheduler.at({ afterUs, label: `start db:${server.name}`, run: restart })
  }

  #refresh(server: DatabaseServer): void {
    this.#violate('oneOwner', this.#ownership.refresh(server))
  }

  #violate(check: Parameters<typeof nameShardCheck>[1], detail: string | undefined): void {
    if (detail !== undefined)
      this.#run.onViolation('builtin-invariant', nameShardCheck(this.name, check), detail)
  }
}
