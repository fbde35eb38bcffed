/**
 * Follows which shard owns each bucket, and makes the built-in checks of a sharded service.
 *
 * Invariants:
 *   ownership-is-read-every-commit: Ownership is read from a shard at each of its commits, so no moment is missed.
 *   owners-come-from-the-fence: Owners are what the fence reads, whatever the directory or the mover has recorded.
 */
import { bucketTablesOf, SHARD_SIMULATOR_SQL as SQL, type Sharding } from 'holdfast/internal'
import type { DatabaseServer } from '../../database/server.ts'
import type { SimulatedShard } from './shard-plan.ts'

/** The states in which a shard has the current rows of a bucket, in order of precedence. */
const HOLDING_STATES = ['owned', 'sealed', 'incoming'] as const

const STATES_SQL = SQL.selectBuckets(HOLDING_STATES)

type States = Readonly<Record<(typeof HOLDING_STATES)[number], ReadonlySet<number>>>

/** The ownership of one service's buckets. */
export class Ownership {
  readonly #sharding: Sharding
  readonly #shards: readonly SimulatedShard[]
  readonly #states = new Map<DatabaseServer, { readonly text: string; readonly states: States }>()
  /** Increases whenever the ownership changes. */
  version = 0

  constructor(sharding: Sharding, shards: readonly SimulatedShard[]) {
    this.#sharding = sharding
    this.#shards = shards
  }

  /** Reads the ownership of an idle shard. Describes a bucket that now has two owners. */
  refresh(server: DatabaseServer): string | undefined {
    const [row = {}] = server.peek(STATES_SQL)
    const text = JSON.stringify(row)
    if (this.#states.get(server)?.text === text) return undefined
    const { owned, sealed, incoming } = row
    const states = { owned: toSet(owned), sealed: toSet(sealed), incoming: toSet(incoming) }
    this.#states.set(server, { text, states })
    this.version += 1
    const shared = [...states.owned].find((bucket) => this.#listIn('owned', bucket).length > 1)
    if (shared === undefined) return undefined
    const names = this.#listIn('owned', shared).map(({ name }) => name)
    return `the shards ${names.join(' and ')} both accept bucket ${shared}`
  }

  /** Returns the shard that has the current rows of a bucket, also during a cut-over. */
  holderOf(bucket: number): SimulatedShard | undefined {
    return HOLDING_STATES.flatMap((state) => this.#listIn(state, bucket))[0]
  }

  /** Returns the buckets whose current rows a shard has. */
  heldBy(shard: SimulatedShard): readonly number[] {
    return this.#buckets.filter((bucket) => this.holderOf(bucket) === shard)
  }

  /** Describes an unfinished move, or what one has left closed or wrongly routed. Needs idle shards. */
  findUnsettled(): string | undefined {
    const [move] = this.#shards[0]?.server.peek(SQL.selectUnfinishedMoves) ?? []
    if (move !== undefined) return `move ${String(move['id'])} has not ended`
    const holding = this.#shards.find(({ server }) => server.peek(SQL.selectHeldEvents).length > 0)
    if (holding !== undefined) return `shard ${holding.name} still holds back events for a cut-over`
    const routes = this.#shards[0]?.server.peek(SQL.selectRoutes)
    const routeOf = new Map(routes?.map(({ bucket, shard }) => [bucket, String(shard)]))
    for (const bucket of this.#buckets) {
      const [owner] = this.#listIn('owned', bucket)
      if (owner === undefined) return `no shard accepts bucket ${bucket}`
      const [stuck] = [...this.#listIn('sealed', bucket), ...this.#listIn('incoming', bucket)]
      if (stuck !== undefined) return `bucket ${bucket} is still moving on shard ${stuck.name}`
      if (routeOf.get(bucket) !== owner.name)
        return `shard ${owner.name} owns bucket ${bucket}, but the directory names ${routeOf.get(bucket) ?? 'none'}`
    }
    return undefined
  }

  /** Describes rows on a shard that does not own their bucket. Needs idle shards. */
  findLeftovers(): string | undefined {
    for (const shard of this.#shards)
      for (const { name, bucket } of bucketTablesOf(this.#sharding)) {
        const [row] = shard.server.peek(
          `select ${bucket} as bucket, count(*)::int as rows from ${name}
           where ${bucket} >= 0 and ${bucket} <> all($1::int[]) group by 1 order by 1 limit 1`,
          [this.heldBy(shard)],
        )
        if (row !== undefined)
          return `shard ${shard.name} has ${String(row['rows'])} rows of bucket ${String(row['bucket'])} in ${name.replaceAll('"', '')}`
      }
    return undefined
  }

  get #buckets(): readonly number[] {
    return Array.from({ length: this.#sharding.buckets }, (_, bucket) => bucket)
  }

  #listIn(state: keyof States, bucket: number): readonly SimulatedShard[] {
    return this.#shards.filter(({ server }) => this.#states.get(server)?.states[state].has(bucket))
  }
}

function toSet(list: unknown): ReadonlySet<number> {
  return new Set(typeof list === 'string' && list !== '' ? list.split(',').map(Number) : [])
}
