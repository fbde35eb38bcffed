/**
 * The sharded services of one run.
 */
import type { ClusterBuilder, ServiceParts } from '../../cluster/cluster-feature.ts'
import type { PreparedDatabase } from '../../cluster/prepared-database.ts'
import type { FaultTargets } from '../../kernel/faults/coverage.ts'
import type { Incarnation, Process } from '../../kernel/process.ts'
import type { SimulatedFeature } from '../simulated-feature.ts'
import type { EngineLimits } from '../../database/engine-limit.ts'
import { PrivateServer } from '../../database/lockstep/private-server.ts'
import { ShardedService, type ShardRunContext } from './sharded-service.ts'

type RunContext = ShardRunContext & { readonly limits?: EngineLimits }

/** Gives each sharded service a `ShardedService`. */
export class Shards implements SimulatedFeature {
  readonly #run: RunContext
  readonly #services: ShardedService[] = []

  constructor(run: RunContext) {
    this.#run = run
  }

  get views(): ShardedService['views'] {
    return this.#services.flatMap(({ views }) => views)
  }

  get crashable(): readonly Process[] {
    return this.#services.flatMap(({ movers }) => movers)
  }

  get isStarting(): boolean {
    return this.#services.some(({ isIdle }) => !isIdle)
  }

  get pendingWork(): readonly string[] {
    return this.#services.flatMap(({ pendingWork }) => pendingWork)
  }

  get faultTargets(): Partial<FaultTargets> {
    const all = this.#services.flatMap(({ shards }) => shards)
    return { shards: all.map(({ server }) => server.name) }
  }

  addServers({ users, postgres, shards }: PreparedDatabase, builder: ClusterBuilder): void {
    const service = users.find((each) => 'service' in each)?.service
    const sharding = service?.db.sharding
    if (service === undefined || sharding === undefined || shards === undefined) return
    const parts = { service, sharding, first: postgres, prepared: shards, ...builder }
    this.#services.push(new ShardedService(this.#run, parts))
    if (postgres instanceof PrivateServer)
      this.#run.limits?.add({
        subject: service.name,
        reason:
          'its reads, and its writes that waited or were serializable, were not checked for rows of other buckets',
        isUnreliable: false,
        coveredBy: 'pglite',
      })
  }

  equip(parts: ServiceParts, incarnation: Incarnation): ServiceParts {
    const { service, connections } = parts
    const sharded = this.#services.find(({ name }) => name === service.name)
    // The previous version of a rolling deploy may not be sharded yet.
    if (sharded === undefined || service.db.sharding === undefined) return parts
    return { ...parts, shards: sharded.connect(incarnation, connections) }
  }

  begin(): void {
    for (const each of this.#services) each.begin()
  }

  onFailover(database: string): void {
    for (const each of this.#services) each.onFailover(database)
  }

  finish(): void {
    for (const each of this.#services) each.finish()
  }
}
