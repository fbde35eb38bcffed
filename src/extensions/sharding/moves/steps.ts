/**
 * The steps of a move. Each can be repeated, and continues from the phases that the shards record,
 * not from what the directory remembers. So a directory that has lost its last commits does no harm.
 */
import { JOIN_MOVE_LOCK } from '../../../core/db/tables/buckets.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import { prepareUnassignedRows, syncUnassignedInbox } from '../routing/unassigned.ts'
import { readOwnership } from '../routing/ownership.ts'
import type { Deadline } from '../../../core/base/time/deadline.ts'
import { raiseAcceptedTokens, readAcceptedTokens } from './accepted-tokens.ts'
import { COLUMNS_HASH_SQL, readTables, SCHEMA_VERSION_SQL, SERVER_START_SQL } from './catalog.ts'
import { assertNothingLeftBehind } from './declaration-check.ts'
import { deleteRows } from './delete-rows.ts'
import { deleteSeedRows } from './delete-seed-rows.ts'
import { describeError, MoveAborted, MoverStopped } from './errors.ts'
import { createHeldCopier } from './held-copy.ts'
import { LogicalCopier } from './logical-copy.ts'
import type { Copier, MoveRun } from './move-run.ts'
import {
  finishHandOver,
  handOver,
  isHandedOver,
  openTarget,
  repeatLostHandOver,
  seal,
  setState,
  unseal,
} from './ownership-transfer.ts'
import type { Participant } from './participant.ts'
import { type Pause, until, withPause } from './pause.ts'
import { catchUpProjections, drainProjections, findProjectionProblems } from './projections.ts'
import { advanceSequences, listSequences, readSequences, type Sequences } from './sequences.ts'
import { addSettings, readSettings } from './shard-settings.ts'
import { SHORT } from './statement-options.ts'

/** The steps of one run of a move. */
export class MoveSteps {
  readonly #run: MoveRun
  readonly #copier: Copier

  constructor(run: MoveRun) {
    this.#run = run
    this.#copier = run.move.method === 'logical' ? new LogicalCopier(run) : createHeldCopier(run)
  }

  /** Reserves the buckets on both shards. */
  async prepare(): Promise<void> {
    const { source, target, move, service } = this.#run
    if ((await join(source, 'owned')) !== (await join(target, 'moved')))
      throw new MoveAborted(`shards '${move.from}' and '${move.to}' have different migrations`)
    const problems = await findProjectionProblems(service, [source, target])
    if (problems.length > 0) throw new MoveAborted(problems.join('; '))
    await deleteSeedRows(this.#run)
    await prepareUnassignedRows({ service, database: source.database }, target.database)
  }

  async copy(): Promise<void> {
    if (await this.#isCopying()) await this.#copier.copy()
  }

  async catchUp(): Promise<void> {
    if (await this.#isCopying()) await this.#copier.catchUp()
  }

  async verify(): Promise<void> {
    if (await this.#isCopying()) await this.#copier.verify()
  }

  /** @throws MoveAborted only if the source will never hand the buckets over. */
  async cutOver(): Promise<void> {
    const { source } = this.#run
    await repeatLostHandOver(this.#run)
    try {
      if (!isHandedOver(await unseal(source))) await this.#transfer()
    } catch (error) {
      // This also finds out whether a hand-over with an unknown outcome has committed.
      const phase = await unseal(source)
      if (error instanceof MoverStopped) throw error
      if (!isHandedOver(phase) && (await this.#beginReverting()))
        throw new MoveAborted(this.#explain(error))
    }
    if (await finishHandOver(this.#run)) return
    throw new MoveAborted(`shard '${this.#run.move.to}' lost its copy in a failover`)
  }

  /** Removes the replication, and then the source's rows. */
  async cleanUp(): Promise<void> {
    const run = this.#run
    const { source } = run
    await this.#copier.tearDown()
    await repeatLostHandOver(run)
    await finishHandOver(run)
    if ((await source.phase()) !== 'completed') {
      await deleteRows(run, source, 'cleaning')
      await source.change((tx) => source.enter(tx, 'completed'))
    }
  }

  /** Returns both shards to their state before the move. */
  async undo(): Promise<void> {
    const run = this.#run
    const { source, target } = run
    await repeatLostHandOver(run)
    await unseal(source)
    if (!(await this.#beginReverting()) && (await finishHandOver(run))) {
      await this.cleanUp()
      return
    }
    try {
      await target.change((tx, { phase }) => {
        if (phase === 'new') target.enter(tx, 'reverted')
        if (phase === 'prepared' || phase === 'confirmed') target.enter(tx, 'reverting')
      })
    } finally {
      await this.#copier.tearDown()
    }
    const phase = await target.phase()
    if (phase === 'completed') throw new Error(`shard '${target.name}' has opened the buckets`)
    if (phase === 'reverting') await deleteRows(run, target, 'reverting')
    await target.change(async (tx, part) => {
      if (part.phase === 'reverting') await setState(tx, target.move, 'moved')
      target.enter(tx, 'reverted')
    })
    await source.change((tx) => source.enter(tx, 'reverted'))
  }

  /** False if a cut-over has already begun, which the directory can forget in a failover. */
  async #isCopying(): Promise<boolean> {
    const phase = await this.#run.source.phase()
    return phase !== 'sealed' && !isHandedOver(phase)
  }

  async #transfer(): Promise<void> {
    const run = this.#run
    const { source, target } = run
    if ((await target.phase()) === 'confirmed') {
      await this.#copier.reset()
      await target.changeIn('confirmed', (tx) => target.enter(tx, 'prepared'))
    }
    const list = (shard: Participant): Promise<Sequences> =>
      shard.changeBetweenMigrations(async (tx) =>
        listSequences(tx, await readTables(tx, run.tables)),
      )
    const sequences = [await list(source), await list(target)] as const
    await copySettings(run)
    await this.#copier.catchUp()
    await catchUpProjections(run)
    await withPause(run, (pause) => this.#switchOwner(pause, ...sequences))
  }

  /**
   * Everything that happens while requests wait. A feature whose state must settle before its bucket
   * leaves, or be adjusted on the target, adds that to the seal or to the confirmation.
   */
  async #switchOwner(
    { deadline, lockTimeoutMs }: Pause,
    sourceSequences: Sequences,
    targetSequences: Sequences,
  ): Promise<void> {
    const { source, target } = this.#run
    const { values, tokens, settings } = await source.changeIn(
      'prepared',
      async (tx) => {
        await seal(tx, source, deadline.remainingMs())
        await assertNothingLeftBehind(tx, this.#run)
        await this.#copier.onSeal(tx)
        return {
          values: await readSequences(tx, sourceSequences),
          tokens: await readAcceptedTokens(tx),
          settings: await readSettings(tx),
        }
      },
      { ...until(deadline), lockTimeoutMs },
    )
    try {
      await this.#settleProjections(deadline)
      await syncUnassignedInbox(source.database, target.database)
      await this.#copier.transfer(deadline, async (tx) => {
        await advanceSequences(tx, targetSequences, values)
        await raiseAcceptedTokens(tx, tokens)
        await addSettings(tx, settings)
        target.enter(tx, 'confirmed')
      })
      await openTarget(this.#run, await handOver(source, until(deadline).timeoutMs))
    } catch (error) {
      // The buckets are sealed, so even a lock timeout must not lead to another attempt.
      if (error instanceof MoverStopped) throw error
      throw new MoveAborted(this.#explain(error, deadline.hasPassed()))
    }
  }

  /** Projections write to sealed buckets, so the copy must include what follows the seal. */
  async #settleProjections(deadline: Deadline): Promise<void> {
    const { scope, source } = this.#run
    if (!scope.hasStreams) return
    await drainProjections(this.#run, deadline)
    await source.changeIn('sealed', (tx) => this.#copier.onSeal(tx), until(deadline))
  }

  #explain(error: unknown, isLate = false): string {
    if (!isLate && !isTimeout(error)) return describeError(error)
    return `the cut-over did not fit into a pause of ${this.#run.move.maxPauseMs} ms (${describeError(error)}). Look for long transactions, move fewer buckets at a time, or allow a longer pause`
  }

  /** Makes the source refuse the hand-over from now on. Returns false if it is too late. */
  async #beginReverting(): Promise<boolean> {
    const { source } = this.#run
    return source.change((tx, { phase }) => {
      if (phase === 'sealed') throw new MoverStopped('another mover has sealed the buckets')
      if (phase === 'new' || phase === 'prepared') source.enter(tx, 'reverting')
      return !isHandedOver(phase)
    })
  }
}

/** Enters the phase `prepared`, and returns the shard's schema version at that time. */
async function join(shard: Participant, expected: 'owned' | 'moved'): Promise<string | undefined> {
  const { move } = shard
  return shard.change(async (tx, { phase }) => {
    if (phase === 'new') {
      await assertAvailable(tx, shard, expected)
      if (expected === 'moved') await setState(tx, move, 'incoming')
      await tx.query(
        `update hf.move_part set phase = 'prepared', schema_version = ${SCHEMA_VERSION_SQL},
           columns_hash = ${COLUMNS_HASH_SQL}, server_start = ${SERVER_START_SQL} where move_id = $1`,
        [move.id],
      )
    }
    const { rows } = await tx.query<{ version: string }>(
      'select schema_version as version from hf.move_part where move_id = $1',
      [move.id],
    )
    return rows[0]?.version
  })
}

/** The directory allows one move per bucket. The shards check it too, because they decide ownership. */
async function assertAvailable(
  tx: Transaction,
  { name, move }: Participant,
  expected: 'owned' | 'moved',
): Promise<void> {
  await tx.query(`select count(pg_advisory_xact_lock(${JOIN_MOVE_LOCK}))`)
  const { rows } = await tx.query<{ id: string }>(
    `select move_id as id from hf.move_part
     where buckets && $1::int[] and phase not in ('new', 'completed', 'reverted')`,
    [move.buckets],
  )
  if (rows[0] !== undefined)
    throw new MoveAborted(`move ${rows[0].id} of the same buckets has not ended on shard '${name}'`)
  const states = new Map((await readOwnership(tx)).map(({ bucket, state }) => [bucket, state]))
  const wrong = move.buckets.find((bucket) => (states.get(bucket) ?? 'moved') !== expected)
  if (wrong === undefined) return
  throw new MoveAborted(`bucket ${wrong} is '${states.get(wrong) ?? 'moved'}' on shard '${name}'`)
}

/** Copies the settings ahead of the pause, because a new subscription may have to wait for its lock. */
async function copySettings(run: MoveRun): Promise<void> {
  const settings = await run.source.changeIn('prepared', readSettings)
  await withPause(run, ({ lockTimeoutMs }) =>
    run.target.changeIn('prepared', (tx) => addSettings(tx, settings), { ...SHORT, lockTimeoutMs }),
  )
}

/** Includes a COMMIT that a timer has interrupted, which can happen just before the clock reaches the deadline. */
function isTimeout(error: unknown): boolean {
  if (isHoldfastError(error, 'HF_DB_COMMIT_UNKNOWN')) return isTimeout(error.cause)
  return isHoldfastError(error, 'HF_DB_TIMEOUT') || isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT')
}
