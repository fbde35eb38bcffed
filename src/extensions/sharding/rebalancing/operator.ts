/**
 * Implements the operations on shards with the service's databases, in the process of the command
 * line or of the service.
 */
import { auditStatement } from '../../../core/db/audit.ts'
import type { Database } from '../../../core/db/database.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError, usageError } from '../../../core/base/errors/error.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { readLoad } from '../load/load-store.ts'
import { createMover } from '../moves/mover.ts'
import type { Move, Mover, MoverOptions } from '../moves/move.ts'
import { bucketOf } from '../routing/bucket.ts'
import { parseBuckets } from '../routing/bucket-ranges.ts'
import { readDirectory } from '../routing/ownership.ts'
import { sleep } from '../../../core/base/world/wait.ts'
import { probeShard } from './health.ts'
import { readIsolated, writeIsolation } from './isolation.ts'
import type { CheckedMove, CheckedPlan, PlanRequest, ShardOperations } from './operations.ts'
import { createPlan } from './plan.ts'
import type { Goal } from './planner.ts'
import { type Observation, type ShardStatus, summarize, toKeyShares, toLayout } from './status.ts'

/** The shards of one service. */
export interface ShardOperatorOptions extends MoverOptions {
  /** Called when a move has stopped running, so that a router can update its routes. */
  readonly onMoved?: () => Promise<void>
}

type Argument<Name extends keyof ShardOperations> = Parameters<ShardOperations[Name]>[0]

const WINDOW_MS = 60_000
const WATCH_MS = 500

/** Plans moves, and runs them until they end or `stop` is called. */
export class ShardOperator implements ShardOperations {
  readonly #options: ShardOperatorOptions
  readonly #sharding: Sharding
  readonly #directory: Database
  readonly #mover: Mover
  readonly #runs = new Map<string, Promise<void>>()
  readonly #stop = new AbortController()
  #lastFailure: { readonly id: string; readonly message: string } | undefined

  constructor(options: ShardOperatorOptions) {
    const [{ sharding }, [first]] = [options.service.db, options.shards]
    assert(sharding !== undefined && first !== undefined, 'the service is sharded')
    this.#options = options
    this.#sharding = sharding
    this.#directory = first.database
    this.#mover = createMover(options)
  }

  async status({ windowMs, measure = 'operations' }: Argument<'status'>): Promise<ShardStatus> {
    const service = this.#options.service.name
    const observation = await this.#observe(windowMs)
    const probes = observation.shards.map(
      async (name) => [name, await probeShard(this.#options.shards, name)] as const,
    )
    const summary = summarize(observation, measure, new Map(await Promise.all(probes)))
    return { service, ...summary, moves: (await this.#mover.list()).map(this.#withLocalState) }
  }

  async plan(request: Argument<'plan'>): Promise<CheckedPlan> {
    const service = this.#options.service.name
    const { windowMs, measure = 'operations', method, maxPauseMs, maxCatchUpMs } = request
    const goal = this.#toGoal(request)
    const observation = await this.#observe(windowMs)
    const plan = createPlan(toLayout(observation, measure), toKeyShares(observation.load), goal)
    const moves: CheckedMove[] = []
    for (const move of plan.moves) {
      const { buckets, to } = move
      const check = await this.#mover.check({ buckets, to, method, maxPauseMs, maxCatchUpMs })
      moves.push({
        ...move,
        method: check.method,
        problems: check.problems,
        warnings: check.warnings,
      })
    }
    if (goal.kind !== 'isolate') return { service, ...plan, moves, isolates: null }
    const { bucket } = goal
    const shard = moves.find(({ buckets }) => buckets.includes(bucket))?.to
    const isIdle = !observation.load.buckets.some((each) => each.bucket === bucket)
    const isolates = { bucket, shard: shard ?? observation.owners[bucket] ?? '', isIdle }
    return { service, ...plan, moves, isolates }
  }

  async reserve({ key, shard, ...author }: Argument<'reserve'>): Promise<{ bucket: number }> {
    const { shards, isolated } = await this.#readLayout()
    const bucket = bucketOf(this.#sharding, key)
    if (shard !== undefined && !shards.includes(shard))
      throw usageError(`unknown shard '${shard}'. Shards: ${shards.join(', ')}`)
    if (shard === undefined && !isolated.includes(bucket))
      throw usageError(`the key's bucket ${bucket} is not isolated`)
    await writeIsolation(this.#directory, bucket, shard ?? null, author)
    return { bucket }
  }

  async start({ buckets, ...request }: Argument<'start'>): Promise<Move> {
    const parsed = parseBuckets(buckets, this.#sharding.buckets)
    return this.#run(await this.#mover.start({ ...request, buckets: parsed }))
  }

  async resume({ id, ...operator }: Argument<'resume'>): Promise<Move> {
    const move = await this.#mover.get(id)
    if (!this.#runs.has(id)) {
      // The mover makes its changes in the background, so the entry has to precede them.
      const change = { kind: 'shard', name: move.to, action: `resume move ${id}` }
      const { text, params } = auditStatement(operator, change)
      await this.#directory.query(text, params)
    }
    return isUnfinished(move) ? this.#run(move) : this.#mover.run(id)
  }

  async revert({ id, ...author }: Argument<'revert'>): Promise<Move> {
    return this.#run(await this.#mover.revert(id, author))
  }

  async watch({ id }: Argument<'watch'>): Promise<Move> {
    const { timers } = this.#options.world
    const ended = new AbortController()
    const timeout = sleep(timers, WATCH_MS, ended.signal).catch(() => undefined)
    await Promise.race([this.#runs.get(id) ?? timeout, timeout])
    ended.abort()
    // A run can end while the move is read, and the move would then look abandoned.
    const wasRunning = this.#runs.has(id)
    const move = this.#withLocalState(await this.#mover.get(id))
    return wasRunning && isUnfinished(move) ? { ...move, hasMover: true } : move
  }

  /** Interrupts the running moves at a point where no requests are paused. They can be resumed. */
  async stop(): Promise<void> {
    this.#stop.abort()
    await Promise.all(this.#runs.values())
  }

  #run(move: Move): Move {
    const { id } = move
    if (isUnfinished(move) && !this.#runs.has(id)) {
      if (this.#lastFailure?.id === id) this.#lastFailure = undefined
      const run = this.#mover.run(id, { signal: this.#stop.signal }).then(
        async () => this.#options.onMoved?.(),
        (error: unknown) => {
          const message = isHoldfastError(error) ? error.message : String(error)
          this.#lastFailure = { id, message }
        },
      )
      this.#runs.set(
        id,
        run.finally(() => this.#runs.delete(id)),
      )
    }
    return this.#withLocalState(move)
  }

  /** Adds what the database does not know yet, or what could not be written to it. */
  readonly #withLocalState = (move: Move): Move => {
    if (!isUnfinished(move)) return move
    if (this.#runs.has(move.id)) return { ...move, hasMover: true }
    const failure = this.#lastFailure
    return failure?.id === move.id ? { ...move, hasMover: false, error: failure.message } : move
  }

  async #observe(windowMs = WINDOW_MS): Promise<Observation> {
    return { ...(await this.#readLayout()), load: await readLoad(this.#directory, windowMs) }
  }

  async #readLayout(): Promise<Omit<Observation, 'load'>> {
    const owners = (await readDirectory(this.#directory)).map(({ shard }) => shard)
    if (owners.length !== this.#sharding.buckets) {
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `the directory has ${owners.length} of the ${this.#sharding.buckets} declared buckets`,
        fix: 'Start the service once with its shards, which creates the directory.',
      })
    }
    const shards = [...new Set([...this.#options.shards.map(({ name }) => name), ...owners])]
    return { shards, owners, isolated: await readIsolated(this.#directory, owners) }
  }

  #toGoal(request: PlanRequest): Goal {
    const bucketCount = this.#sharding.buckets
    if (request.kind === 'rebalance') return { kind: 'rebalance', drain: request.drain }
    if (request.kind === 'isolate')
      return { kind: 'isolate', bucket: bucketOf(this.#sharding, request.key), to: request.to }
    return { kind: 'move', buckets: parseBuckets(request.buckets, bucketCount), to: request.to }
  }
}

/** True until a move is completed or reverted. */
export function isUnfinished({ status }: Pick<Move, 'status'>): boolean {
  return status === 'running' || status === 'reverting'
}
