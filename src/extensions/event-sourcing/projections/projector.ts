/**
 * Applies one version of a projection in the background, one batch per transaction.
 *
 * Invariant:
 *   projector-skips-no-event: No event is skipped. After a failure the batch is halved until a single event fails. The
 *     projection then stops at that event, or parks its stream (`parked-streams.ts`), and retries it with a backoff.
 */
import type { ServiceContext } from '../../../services/context/service-context.ts'
import { findDatabaseError } from '../../../core/db/sqlstate.ts'
import type { Transaction, TransactionOptions } from '../../../core/db/database.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import {
  type Projection,
  projectionLabel,
  projectionOperation,
} from '../declarations/projection.ts'
import type { EventRow } from '../streams/stored-event.ts'
import { createLogger } from '../../../core/telemetry/logger.ts'
import { newTrace } from '../../../core/telemetry/trace-context.ts'
import { type OperationContext, runInContext } from '../../../core/telemetry/context.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'
import { Deadline } from '../../../core/base/time/deadline.ts'
import { exponentialBackoffMs } from '../../../core/base/async/exponential-backoff.ts'
import {
  applyEvents,
  isTimeout,
  isTransient,
  projectionCrashedError,
  projectionFailedError,
} from './apply.ts'
import { forEachBucket } from './buckets.ts'
import {
  advanceCheckpoint,
  announceBatch,
  type Checkpoint,
  keepCheckpoint,
  lockCheckpoint,
  readPage,
  recordFailure,
} from './checkpoint.ts'
import { CrashWatch, PARKED, type Turn } from './crash-watch.ts'
import { advanceParked, parkStream, readParkedEvents, withoutParked } from './parked-streams.ts'
import { claimEvents } from './positions.ts'

/** This also bounds how long a frozen process can keep the checkpoint locked. */
const BATCH_TIMEOUT_MS = 10_000

const CONNECT_TIMEOUT_MS = 30_000

/** Below PostgreSQL's `deadlock_timeout`, so that the projector yields to an inline append. */
const LOCK_TIMEOUT_MS = 500

const RETRY_MS = { min: 1_000, max: 60_000 }

/** `'more'` means that the next batch should follow at once, and `'busy'` that none could run. */
export type BatchResult = 'more' | 'done' | 'busy'

/** The events that a transaction has started to apply. */
interface Batch {
  readonly checkpoint: Checkpoint
  readonly rows: readonly EventRow[]
  /** True if they belong to a parked stream. */
  readonly isRetry: boolean
  readonly context: OperationContext
}

/** Runs the batches of one version, and remembers their size. */
export class Projector {
  readonly projection: Projection
  readonly #serviceContext: ServiceContext
  readonly #watch: CrashWatch
  #limit: number
  /** The end of a backoff that applies only to this instance. */
  #ownBackoff: Deadline | undefined

  constructor(serviceContext: ServiceContext, projection: Projection, turn: Turn = {}) {
    this.#watch = new CrashWatch(projection.batchSize, turn)
    this.#serviceContext = serviceContext
    this.projection = projection
    this.#limit = projection.batchSize
  }

  /** Runs one batch, unless another projector is running one. @throws HF_DB_* */
  async runBatch(): Promise<BatchResult> {
    if (this.#ownBackoff?.hasPassed() === false) return 'busy'
    try {
      const result = await this.#attempt()
      const next = result === 'announced' ? await this.#attempt() : result
      return next === 'announced' ? 'more' : next
    } finally {
      this.#watch.endTurn()
    }
  }

  async #attempt(): Promise<BatchResult | 'announced'> {
    const { database, service } = this.#serviceContext
    const { mode, batchSize } = this.projection
    // Only an inline projection has concurrent writers, whose updates a batch must not lose. A
    // serializable batch would conflict with every append, because each reads what the other writes.
    const isStrict = mode === 'inline' && service.db.isolation === 'serializable'
    const options: TransactionOptions = {
      timeoutMs: BATCH_TIMEOUT_MS,
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      share: { kind: 'projections', operation: projectionOperation(service.name, this.projection) },
      lockTimeoutMs: LOCK_TIMEOUT_MS,
      isolation: isStrict ? 'repeatable read' : 'read committed',
    }
    const started: { batch?: Batch; parked?: Omit<Batch, 'context'> } = {}
    try {
      const result = await database.transaction(options, async (tx) => {
        delete started.batch
        const checkpoint = await lockCheckpoint(tx, this.projection, this.#watch.announced)
        if (checkpoint === undefined) return 'busy'
        const isSingle = this.#watch.isSuspect(checkpoint) || checkpoint.attempts > 0
        const limit = isSingle ? 1 : this.#limit
        // Retries come first, so that the batch after a crash has the same events.
        const retried = mode === 'async' ? await readParkedEvents(tx, this.projection, limit) : []
        const page = retried.length === 0 ? await readPage(tx, checkpoint, limit) : undefined
        const batch = { checkpoint, rows: page?.rows ?? retried, isRetry: page === undefined }
        const last = batch.rows.at(-1)
        const verdict = last === undefined ? 'apply' : this.#watch.decide(checkpoint)
        if (verdict === 'park') started.parked = batch
        if (verdict === 'announce') tx.beforeCommit(announceBatch(checkpoint))
        if (verdict !== 'apply') return verdict === 'announce' ? 'announced' : 'busy'
        if (last !== undefined) {
          await this.#apply(tx, batch, (context) => (started.batch = { ...batch, context }))
          if (batch.isRetry) tx.beforeCommit(advanceParked(this.projection, last))
        }
        tx.beforeCommit(page ? advanceCheckpoint(checkpoint, page) : keepCheckpoint(checkpoint))
        const isDone = page && !checkpoint.isInPass && page.continuesAfter === undefined
        return isDone ? 'done' : 'more'
      })
      if (started.parked !== undefined) await this.#park(started.parked)
      if (result !== 'announced')
        this.#limit = Math.min(batchSize, this.#limit + Math.ceil(this.#limit / 2))
      return result
    } catch (error) {
      if (started.batch === undefined || isTransient(error)) throw error
      return this.#handleFailure(started.batch, error)
    }
  }

  async #apply(
    tx: Transaction,
    { rows, isRetry }: Omit<Batch, 'context'>,
    onStart: (context: OperationContext) => void,
  ): Promise<void> {
    const { service, world, tracer } = this.#serviceContext
    const { projection } = this
    const operation = projectionOperation(service.name, projection)
    const ids = newTrace(world.random)
    const span = tracer?.start(undefined, {
      name: `projection ${projectionLabel(this.projection)}`,
      kind: 'internal',
      attributes: { 'holdfast.operation': operation, 'messaging.batch.message_count': rows.length },
      ids,
      isDetached: true,
    })
    const deadline = Deadline.in(world.clock, BATCH_TIMEOUT_MS)
    const context = { trace: span ?? ids, deadline, operation }
    onStart(context)
    try {
      await runInContext(context, () =>
        forEachBucket(this.#serviceContext, tx, { projection, rows }, async (own) => {
          const selectDue = projection.mode === 'inline' ? claimEvents : withoutParked
          const due = isRetry ? own : await selectDue(tx, projection, own)
          await applyEvents(this.#serviceContext, tx, projection, due)
        }),
      )
    } catch (error) {
      span?.end(findDatabaseError(error)?.code ?? 'HF_PROJECTION_FAILED')
      throw error
    } finally {
      this.#watch.recordSurvival()
      span?.end()
    }
  }

  async #park({ checkpoint, rows }: Omit<Batch, 'context'>): Promise<void> {
    const { database, service } = this.#serviceContext
    const error = projectionCrashedError(this.projection, rows, checkpoint.crashes)
    await recordFailure(database, checkpoint, { error: error.detail, ...PARKED })
    reportError(this.#serviceContext, projectionOperation(service.name, this.projection), error)
  }

  async #handleFailure(batch: Batch, cause: unknown): Promise<BatchResult> {
    const { checkpoint, rows, isRetry, context } = batch
    const { database, world } = this.#serviceContext
    const failure = projectionFailedError(this.projection, rows, cause)
    const limit = this.#limit
    // A parked stream that fails again must not shrink the batches of the others.
    if (!isRetry || rows.length > 1)
      this.#limit = Math.max(1, Math.floor(Math.min(limit, rows.length) / 2))
    if (rows.length > 1 && limit > 1) {
      if (limit === this.projection.batchSize) {
        const message = `retrying with smaller batches: ${failure.detail}`
        runInContext(context, () => createLogger(this.#serviceContext).warn(message))
      }
      return 'more'
    }
    // The next attempt waits for the backoff like any other projector's.
    this.#watch.announced = undefined
    const error = isTimeout(cause) ? (findDatabaseError(cause) ?? failure) : failure
    const { operation, trace } = context
    const { traceId } = trace
    runInContext(context, () => reportError(this.#serviceContext, operation, error, { traceId }))
    const detail = `${failure.detail}; see the service log, under trace ${traceId}`
    // A newer release may be running that can read the event, and it must not wait for this one.
    const isOwnFailure = isHoldfastError(cause, 'HF_STREAM_UNREADABLE')
    if (isRetry || (this.projection.onError === 'park-stream' && !isOwnFailure)) {
      await this.#parkStreams(batch, detail)
      return 'more'
    }
    const delayMs = exponentialBackoffMs(RETRY_MS.min, checkpoint.attempts, RETRY_MS.max)
    if (isOwnFailure) this.#ownBackoff = Deadline.in(world.clock, delayMs)
    await recordFailure(database, checkpoint, {
      error: detail,
      delayMs: isOwnFailure ? 0 : delayMs,
    })
    return 'done'
  }

  /** Does nothing if another projector has run a batch since. Events from different shards can share a page of one. */
  async #parkStreams({ checkpoint, rows }: Batch, error: string): Promise<void> {
    const { projection } = this
    await this.#serviceContext.database.transaction({ timeoutMs: BATCH_TIMEOUT_MS }, async (tx) => {
      const [kept] = await tx.queryAll([keepCheckpoint(checkpoint)])
      if (kept?.rowCount !== 1) return
      await forEachBucket(this.#serviceContext, tx, { projection, rows }, async (own) => {
        await tx.queryAll(own.map((row) => parkStream(projection, row, error)))
      })
    })
  }
}
