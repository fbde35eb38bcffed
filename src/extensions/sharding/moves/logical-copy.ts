/**
 * The method `'logical'`: PostgreSQL's logical replication copies the rows and applies later changes.
 * No row passes through the mover.
 *
 * A subscription applies transactions in commit order. To find out whether the target has caught up,
 * the mover increases a counter on the source and waits for it on the target.
 *
 * The verification pauses the buckets just long enough to take a snapshot of both shards at the same
 * marker, and reads the snapshots after the pause. So neither pause depends on the buckets' size.
 * Vitess's VDiff does the same.
 *
 * Invariants:
 *   seal-waits-for-fast-replication: The buckets are sealed only after replication has been fast enough for the pause.
 *   restart-reverts-the-move: The move is reverted if either server has restarted since it began. After a failover,
 *     replication can skip transactions without an error.
 *   confirmation-disables-the-subscription: The subscription is disabled in the transaction that confirms the copy, so
 *     nothing that happens on the source afterward reaches the target.
 *   confirmation-reads-the-seal-marker: That transaction also reads the seal's marker. A subscription commits
 *     asynchronously, so a crash can undo changes that the mover has seen, and `restart-reverts-the-move` misses the
 *     crash of a single backend.
 */
import type { Transaction } from '../../../core/db/database.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { lockBuckets } from '../routing/ownership.ts'
import { Deadline } from '../../../core/base/time/deadline.ts'
import { sleep } from '../../../core/base/world/wait.ts'
import { exponentialBackoffMs } from '../../../core/base/async/exponential-backoff.ts'
import { readTables } from './catalog.ts'
import { MoveAborted, onShard } from './errors.ts'
import { reproduceCopyError } from './held-copy.ts'
import type { Copier, MoveRun } from './move-run.ts'
import type { Part, Participant } from './participant.ts'
import { until, withPause } from './pause.ts'
import { holdProjections } from './projections.ts'
import { findConnectionProblems } from './replication-check.ts'
import {
  IS_OWN_SUBSCRIPTION,
  objectName,
  startReplication,
  stopReplication,
} from './replication-objects.ts'
import { pinSettings, SCAN_TIMEOUT_MS, whileOpen } from './statement-options.ts'
import { WORKER_SETTINGS } from './table-problems.ts'
import { verify } from './verification.ts'

const POLL_MS_MAX = 200

/** A lag at which another round cannot shorten the pause noticeably. */
const LAG_MS_NEGLIGIBLE = 10

/** How long the target may lack a worker that the copy needs. It starts one within 5 s by default. */
const WORKER_START_MS_MAX = 60_000

interface SubscriptionState {
  readonly isEnabled: boolean
  /** True if the subscription's worker runs, and also one that copies if a table needs it. */
  readonly hasWorkers: boolean
  readonly tablesLeft: number
}

const SELECT_SUBSCRIPTION = `
  select subenabled as "isEnabled",
    exists (select from pg_stat_subscription where subid = s.oid and pid is not null)
      and (exists (select from pg_stat_subscription where subid = s.oid and relid is not null)
        or not exists (select from pg_subscription_rel where srsubid = s.oid and srsubstate not in ('s', 'r'))) as "hasWorkers",
    (select count(*)::int from pg_subscription_rel where srsubid = s.oid and srsubstate <> 'r') as "tablesLeft"
  from pg_subscription as s where ${IS_OWN_SUBSCRIPTION}`

const SELECT_MARKER = 'select 1 from hf.move_marker where move_id = $1 and number >= $2'

/** Copies by logical replication. */
export class LogicalCopier implements Copier {
  readonly #run: MoveRun
  #sealMarker = Infinity

  constructor(run: MoveRun) {
    this.#run = run
  }

  async copy(): Promise<void> {
    const run = this.#run
    const { clock, timers } = run.world
    await startReplication(run)
    let workerDue = Deadline.in(clock, WORKER_START_MS_MAX)
    let tableDue = Deadline.in(clock, SCAN_TIMEOUT_MS)
    for (let polls = 0, leftBefore = Infinity; ; polls += 1) {
      const delayMs = exponentialBackoffMs(10, polls, POLL_MS_MAX)
      const { hasWorkers, tablesLeft } = await this.#inspect()
      run.report({ tablesCopied: Math.max(0, run.tables.length - tablesLeft) })
      if (tablesLeft === 0) return
      if (hasWorkers || tablesLeft < leftBefore) workerDue = Deadline.in(clock, WORKER_START_MS_MAX)
      if (tablesLeft < leftBefore) tableDue = Deadline.in(clock, SCAN_TIMEOUT_MS)
      leftBefore = tablesLeft
      if (workerDue.hasPassed()) {
        throw new MoveAborted(
          `shard '${run.target.name}' has had no worker for the copy for ${WORKER_START_MS_MAX / 1_000} s. Check its log, ${WORKER_SETTINGS}`,
        )
      }
      if (tableDue.hasPassed()) {
        throw new MoveAborted(
          `no table was copied in ${SCAN_TIMEOUT_MS / 3_600_000} hours. Look for locks and long transactions on both shards, or move fewer buckets at a time`,
        )
      }
      // The subscription's worker advances the state of tables when it receives a change.
      await this.#writeMarker()
      await sleep(timers, delayMs)
    }
  }

  async catchUp(): Promise<void> {
    const { world, move } = this.#run
    const deadline = Deadline.in(world.clock, move.maxCatchUpMs)
    for (let previousMs = Infinity; !deadline.hasPassed();) {
      await this.#inspect()
      const startedMs = world.clock.monotonicMs()
      if (!(await this.#awaitMarker(await this.#writeMarker(), deadline))) break
      const lagMs = world.clock.monotonicMs() - startedMs
      this.#run.report({ lagMs })
      const isImproving = lagMs > LAG_MS_NEGLIGIBLE && lagMs < previousMs / 2
      if (lagMs <= move.maxPauseMs / 4 && !isImproving) return
      previousMs = lagMs
    }
    throw new MoveAborted(
      `replication did not catch up within ${move.maxCatchUpMs} ms. Move fewer buckets at a time, or when they receive fewer writes`,
    )
  }

  async verify(): Promise<void> {
    const run = this.#run
    const { source, target, move } = run
    const scan = {
      timeoutMs: SCAN_TIMEOUT_MS,
      readOnly: true,
      isolation: 'repeatable read',
    } as const
    await this.catchUp()
    await whileOpen(source.database, scan, (original) =>
      whileOpen(target.database, scan, async (copy) => {
        await withPause(run, ({ deadline, lockTimeoutMs }) =>
          whileOpen(source.database, { ...until(deadline), lockTimeoutMs }, async (tx) => {
            await lockBuckets(tx, move.buckets)
            await holdProjections(tx, move.buckets)
            await this.#drain(await this.#writeMarker(deadline), deadline)
            // The first statement of each transaction takes its snapshot.
            await Promise.all([original, copy].map(pinSettings))
            // This fails if the server has ended the transaction, and with it the pause.
            await tx.query('select 1')
          }),
        )
        const describe = async (tx: Transaction) => ({
          tx,
          tables: await readTables(tx, run.tables),
        })
        const snapshots = await Promise.all([describe(original), describe(copy)])
        run.report({ rowsVerified: await verify(...snapshots, move.buckets) })
      }),
    )
  }

  async reset(): Promise<void> {
    await this.#run.target.changeIn('confirmed', (tx) =>
      tx.script(`alter subscription ${objectName(this.#run)} enable`),
    )
  }

  async onSeal(tx: Transaction): Promise<void> {
    this.#sealMarker = await this.#increaseMarker(tx)
  }

  async transfer(deadline: Deadline, confirm: (tx: Transaction) => Promise<void>): Promise<void> {
    const { target, move } = this.#run
    await this.#drain(this.#sealMarker, deadline)
    await target.changeBetweenMigrations(async (tx, part) => {
      assertSameServer(target, part)
      const { rows } = await tx.query(SELECT_MARKER, [move.id, this.#sealMarker])
      if (rows.length === 0)
        throw new MoveAborted(`shard '${target.name}' has lost replicated changes in a crash`)
      await tx.script(`alter subscription ${objectName(this.#run)} disable`)
      await confirm(tx)
    }, until(deadline))
  }

  async tearDown(): Promise<void> {
    await stopReplication(this.#run)
  }

  /** Checks both shards. @throws MoveAborted if replication cannot continue. */
  async #inspect(): Promise<SubscriptionState> {
    const run = this.#run
    const { source, target } = run
    run.throwIfStopped()
    await source.changeIn('prepared', (_, part) => assertSameServer(source, part))
    const state = await target.changeIn('prepared', async (tx, part) => {
      assertSameServer(target, part)
      return (await tx.query<SubscriptionState>(SELECT_SUBSCRIPTION, [objectName(run)])).rows[0]
    })
    if (state?.isEnabled === true) return state
    throw new MoveAborted(`replication stopped with an error, ${await this.#findCause()}`)
  }

  /** PostgreSQL reports the error of a subscription only in its log, so this looks for it again. */
  async #findCause(): Promise<string> {
    const run = this.#run
    const { source, target, replicationUrl } = run
    const error = await reproduceCopyError(run)
    if (error !== undefined) return `and copying the rows again failed with ${error}`
    const tables = await source.changeIn('prepared', (tx) => readTables(tx, run.tables))
    const { name, database } = source
    const problems = await findConnectionProblems(
      { name, database, replicationUrl, tables },
      target,
    )
    if (problems.length > 0) return `probably because ${problems.join('; ')}`
    return `which is in the server log of shard '${target.name}'. Typical causes are a lost connection or slot, a timeout on the source, and a row that the target rejects`
  }

  /** Waits, during a pause, until the target has every commit up to a marker. */
  async #drain(marker: number, deadline: Deadline): Promise<void> {
    if (await this.#awaitMarker(marker, deadline, { isPaused: true })) return
    throw new HoldfastError('HF_DB_TIMEOUT', {
      detail: `on shard '${this.#run.target.name}', the last changes did not arrive in time`,
    })
  }

  async #writeMarker(deadline?: Deadline): Promise<number> {
    const write = (tx: Transaction): Promise<number> => this.#increaseMarker(tx)
    return this.#run.source.changeIn('prepared', write, deadline && until(deadline))
  }

  async #increaseMarker(tx: Transaction): Promise<number> {
    const { rows } = await tx.query<{ number: number }>(
      `insert into hf.move_marker as marker values ($1, 1)
       on conflict (move_id) do update set number = marker.number + 1 returning number`,
      [this.#run.move.id],
    )
    return rows[0]?.number ?? Infinity
  }

  /** Returns false if the marker has not reached the target by the deadline. */
  async #awaitMarker(
    marker: number,
    deadline: Deadline,
    { isPaused = false } = {},
  ): Promise<boolean> {
    const { target, move, world } = this.#run
    const startedMs = world.clock.monotonicMs()
    while (!deadline.hasPassed()) {
      const options = isPaused ? until(deadline) : undefined
      const found = await onShard(
        target.name,
        target.database.query(SELECT_MARKER, [move.id, marker], options),
      )
      if (found.rows.length > 0) return true
      const waitedMs = world.clock.monotonicMs() - startedMs
      if (!isPaused && waitedMs > POLL_MS_MAX) await this.#inspect()
      await sleep(world.timers, Math.min(Math.max(1, waitedMs / 10), POLL_MS_MAX))
    }
    return false
  }
}

function assertSameServer({ name }: Participant, { wasRestarted }: Part): void {
  if (!wasRestarted) return
  throw new MoveAborted(`shard '${name}' restarted or failed over during the move. Start it again`)
}
