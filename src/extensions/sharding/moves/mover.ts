/**
 * Creates the mover, through which operators start, resume and revert moves.
 */
import { auditStatement } from '../../../core/db/audit.ts'
import { SERVICE_BUCKET } from '../../../core/db/tables/buckets.ts'
import type { Statement } from '../../../core/db/connection.ts'
import { randomHex } from '../../../core/base/world/random.ts'
import { assertSameBuckets } from './declaration-check.ts'
import { deleteLeftovers } from './delete-rows.ts'
import { refusal } from './errors.ts'
import { MoveRunner } from './move-runner.ts'
import { getMove, getScope, insertMove, listMoves, markReverting, takeToken } from './move-store.ts'
import type { Move, MoveCheck, Mover, MoveRequest, MoverOptions, RunMoveOptions } from './move.ts'
import { Participant } from './participant.ts'
import { copiedTablesOf, scopeOf } from './pending-events.ts'
import { checkMove, type Deployment, findShard } from './preflight.ts'
import { SHORT } from './statement-options.ts'

type Author = Pick<MoveRequest, 'actor' | 'reason' | 'entryId'>

/** It is below the default deadline of a request, so that waiting requests do not fail. */
const MAX_PAUSE_MS_DEFAULT = 4_000

const MAX_CATCH_UP_MS_DEFAULT = 600_000

/** Creates a mover. @throws HF_MOVE_REFUSED if the service is not sharded. */
export function createMover(options: MoverOptions): Mover {
  return new ShardMover(options)
}

class ShardMover implements Mover {
  readonly #options: MoverOptions
  readonly #deployment: Deployment

  constructor(options: MoverOptions) {
    const { service, shards } = options
    const { sharding } = service.db
    const directory = shards[0]?.database
    if (sharding === undefined || directory === undefined)
      throw refusal(`service '${service.name}' is not sharded`)
    this.#options = options
    this.#deployment = { service, sharding, shards, directory }
  }

  async check(request: MoveRequest): Promise<MoveCheck> {
    const check = await checkMove(this.#deployment, request)
    this.#options.onChecked?.(check)
    return check
  }

  async start(request: MoveRequest): Promise<Move> {
    return this.#start(request, '')
  }

  /** `purpose` is appended to the action of the audit entry. */
  async #start(request: MoveRequest, purpose: string): Promise<Move> {
    const { problems, buckets, from, to, method } = await this.check(request)
    if (problems.length > 0) throw refusal(problems.join('; '))
    const { maxPauseMs = MAX_PAUSE_MS_DEFAULT, maxCatchUpMs = MAX_CATCH_UP_MS_DEFAULT } = request
    const { actor = '', reason = '' } = request
    const id = randomHex(this.#options.world.random, 6)
    const move = { id, buckets, from, to, method, maxPauseMs, maxCatchUpMs, actor, reason }
    const { service, sharding, directory } = this.#deployment
    return directory.transaction(SHORT, async (tx) => {
      const conflicts = await insertMove(tx, { ...move, scope: scopeOf(service, sharding) })
      if (conflicts.length > 0) throw refusal(conflicts.join('; '))
      await tx.query(`select set_config('holdfast.bucket', '${SERVICE_BUCKET}', true)`)
      tx.beforeCommit(audit(request, to, `move ${id} from ${from}${purpose}`))
      return getMove(tx, id)
    })
  }

  async run(id: string, options: RunMoveOptions = {}): Promise<Move> {
    return this.#run(id, options)
  }

  async #run(id: string, options: RunMoveOptions, revertReason?: string): Promise<Move> {
    const { directory, sharding } = this.#deployment
    const { service, world } = this.#options
    const move = await getMove(directory, id)
    await assertSameBuckets(directory, sharding)
    if (move.finishedAt !== undefined) {
      await this.#repeatCleanUp(move)
      return move
    }
    const from = findShard(this.#deployment, move.from)
    const to = findShard(this.#deployment, move.to)
    const scope = await getScope(directory, id)
    const token = await takeToken(directory, id)
    if (token === undefined) return this.get(id)
    const run = {
      service,
      sharding,
      world,
      // The previous mover could start further steps until it lost its token.
      move: await getMove(directory, id),
      directory,
      source: new Participant(from, move, token),
      target: new Participant(to, move, token),
      scope,
      tables: copiedTablesOf(scope, sharding),
      replicationUrl: from.replicationUrl,
    }
    await new MoveRunner(run, token, options).run(revertReason)
    return this.get(id)
  }

  async #repeatCleanUp({ id, status, from, to, buckets }: Move): Promise<void> {
    const { directory, sharding } = this.#deployment
    const scope = await getScope(directory, id)
    // The rows of any other table were never copied, or no longer belong to buckets.
    const stillSharded = Object.entries(scope.tables).filter(
      ([table, column]) => sharding.tables[table] === column,
    )
    await deleteLeftovers({
      id,
      shard: findShard(this.#deployment, status === 'completed' ? from : to),
      tables: copiedTablesOf({ ...scope, tables: Object.fromEntries(stillSharded) }, sharding),
      buckets,
    })
  }

  async revert(id: string, by: Author = {}): Promise<Move> {
    const { directory } = this.#deployment
    const { buckets, from, to, maxPauseMs, maxCatchUpMs, ...found } = await getMove(directory, id)
    const reason = `Reverted by ${by.actor || 'an operator'}${by.reason ? `: ${by.reason}` : ''}`
    const isInTime =
      found.finishedAt === undefined &&
      (await directory.transaction(SHORT, async (tx) => {
        if (!(await markReverting(tx, id, reason))) return false
        tx.beforeCommit(audit(by, to, `revert move ${id}`))
        return true
      }))
    // A cut-over that has begun decides the direction, so it has to end first.
    const move = await (isInTime || found.finishedAt !== undefined
      ? this.get(id)
      : this.#run(id, {}, reason))
    if (move.status === 'reverting' || move.status === 'reverted') return move
    if (move.status === 'running')
      throw refusal(`move ${id} must finish before it can be reverted (${move.error ?? move.step})`)
    // Only `'held'` can have been a choice. Replication may be unavailable in the other direction.
    const method = move.method === 'held' ? move.method : undefined
    const request = { buckets, to: from, method, maxPauseMs, maxCatchUpMs }
    const { from: owner } = await this.check(request)
    if (owner === from)
      throw refusal(`move ${id} is already reverted: its buckets are on '${from}'`)
    if (owner !== to) throw refusal(`the buckets of move ${id} have since moved to '${owner}'`)
    const author = { ...by, reason: by.reason ?? `Reverts move ${id}` }
    return this.#start({ ...request, ...author }, ` to revert move ${id}`)
  }

  async get(id: string): Promise<Move> {
    return getMove(this.#deployment.directory, id)
  }

  async list(): Promise<readonly Move[]> {
    return listMoves(this.#deployment.directory)
  }
}

function audit({ actor = '', reason, entryId }: Author, shard: string, action: string): Statement {
  return auditStatement({ actor, reason, entryId }, { kind: 'shard', name: shard, action })
}
