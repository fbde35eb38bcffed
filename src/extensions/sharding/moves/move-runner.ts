/**
 * Runs the steps of one move in this process, from the one that was started last, and reports its progress.
 *
 * Invariants:
 *   move-steps-are-recorded-first: A step runs only after `hf.move` has recorded it. So either a revert or the cut-over
 *     starts first.
 *   started-cut-over-is-finished: A cut-over that has started is repeated until it has either succeeded or thrown
 *     `MoveAborted`.
 */
import type { Database } from '../../../core/db/database.ts'
import type { Code } from '../../../core/base/errors/code.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import { Wakeup } from '../../../core/base/async/wakeup.ts'
import { sleep } from '../../../core/base/world/wait.ts'
import { describeError, MoveAborted, MoverStopped } from './errors.ts'
import type { MoveRun } from './move-run.ts'
import { finishMove, type MoveProgress, saveHeartbeat } from './move-store.ts'
import type { MoveStep, RunMoveOptions } from './move.ts'
import { MoveSteps } from './steps.ts'

const HEARTBEAT_MS = 1_000

/** The delay before a retry grows by this much with each failure. */
const RETRY_DELAY_MS = 200

/** A step before the cut-over is tried this often. The move is then reverted. */
const FAILURES_BEFORE_REVERT = 6

/** A step that cannot be skipped is tried this often. The operator then resumes the move. */
const FAILURES_MAX = 8

/** Separates the reason for a revert from the error that keeps it from finishing. */
const UNDO_FAILED = '. The revert is not complete: '

const PERMANENT_CODES: ReadonlySet<Code> = new Set([
  'HF_DB_FULL',
  'HF_DB_STATEMENT_FAILED',
  'HF_SHARD_MISMATCH',
])

const STEPS: Readonly<Record<MoveStep, { method: keyof MoveSteps; next?: MoveStep }>> = {
  prepare: { method: 'prepare', next: 'copy' },
  copy: { method: 'copy', next: 'catch-up' },
  'catch-up': { method: 'catchUp', next: 'verify' },
  verify: { method: 'verify', next: 'cut-over' },
  'cut-over': { method: 'cutOver', next: 'clean-up' },
  'clean-up': { method: 'cleanUp' },
  undo: { method: 'undo' },
}

/** One mover's attempt to finish a move. */
export class MoveRunner {
  readonly #run: MoveRun
  readonly #steps: MoveSteps
  readonly #options: RunMoveOptions
  readonly #token: number
  readonly #directory: Database
  #step: MoveStep
  #progress: MoveProgress
  #error: string | undefined
  /** Why the move is being reverted. It outlasts the errors of the undo step. */
  #cause: string | undefined
  #failures = 0
  #isReverting = false
  #isSuperseded = false

  constructor(
    run: Omit<MoveRun, 'report' | 'throwIfStopped'>,
    token: number,
    options: RunMoveOptions,
  ) {
    this.#run = {
      ...run,
      report: (progress) => this.#report(progress),
      throwIfStopped: () => this.#throwIfStopped(),
    }
    this.#steps = new MoveSteps(this.#run)
    this.#options = options
    this.#token = token
    this.#directory = run.directory
    this.#step = run.move.step
    this.#progress = { tablesTotal: run.tables.length, pauseMs: run.move.pauseMs }
    this.#error = run.move.error
  }

  /**
   * @param revertReason - Aborts a cut-over that has started, unless it has handed the buckets over.
   * @throws HF_DB_* if the directory or the source is unavailable.
   */
  async run(revertReason?: string): Promise<void> {
    this.#cause = revertReason
    const stop = new Wakeup()
    const state = { isRunning: true }
    const heartbeats = (async (): Promise<void> => {
      for (;;) {
        await stop.wait(this.#run.world.timers, HEARTBEAT_MS)
        if (!state.isRunning) return
        // A step fails by itself if it needs the directory.
        await this.#heartbeat().catch(() => undefined)
      }
    })()
    try {
      await this.#runSteps()
    } finally {
      state.isRunning = false
      stop.signal()
      await heartbeats
    }
    await this.#heartbeat({ isLast: true })
  }

  get #shouldStop(): boolean {
    return this.#isSuperseded || this.#options.signal?.aborted === true
  }

  async #runSteps(): Promise<void> {
    while (!this.#shouldStop && this.#failures < FAILURES_MAX) {
      await this.#heartbeat()
      if (this.#isReverting && this.#step !== 'undo') {
        this.#enter('undo')
      } else if (await this.#attempt()) {
        const { next } = STEPS[this.#step]
        if (next === undefined) return this.#finish()
        this.#enter(next)
      } else if (this.#failures > 0 && !this.#shouldStop) {
        await this.#heartbeat()
        await sleep(this.#run.world.timers, this.#failures * RETRY_DELAY_MS)
      }
    }
    return undefined
  }

  #enter(step: MoveStep): void {
    this.#step = step
    this.#failures = 0
    if (step === 'undo') this.#error = this.#cause
  }

  /** Runs the current step once, and returns whether it has succeeded. */
  async #attempt(): Promise<boolean> {
    try {
      // A cut-over first finds out whether the buckets are sealed or handed over.
      if (this.#step !== 'cut-over' || this.#isSuperseded) this.#throwIfStopped()
      await this.#steps[STEPS[this.#step].method]()
      this.#error = this.#step === 'undo' ? this.#cause : undefined
      return true
    } catch (error) {
      this.#onFailure(error)
      return false
    }
  }

  #onFailure(error: unknown): void {
    this.#failures += 1
    if (error instanceof MoverStopped) return
    const detail = describeError(error)
    this.#error = this.#step === 'undo' ? this.#cause + UNDO_FAILED + detail : detail
    const isHopeless = isPermanent(error) || this.#failures >= FAILURES_BEFORE_REVERT
    const isFinal = error instanceof MoveAborted || (isHopeless && this.#step !== 'cut-over')
    if (!isFinal || !this.#canRevert) return
    this.#cause ??= detail
    this.#enter('undo')
  }

  /** An undo completes the move if the buckets turn out to be handed over, so the source has the outcome. */
  async #finish(): Promise<void> {
    const { source, move } = this.#run
    const isCompleted = (await source.phase()) === 'completed'
    await finishMove(this.#directory, move.id, isCompleted ? 'completed' : 'reverted')
  }

  get #canRevert(): boolean {
    return this.#step !== 'undo' && this.#step !== 'clean-up'
  }

  #throwIfStopped(): void {
    if (this.#shouldStop) throw new MoverStopped('the mover has stopped')
    if (this.#cause !== undefined && this.#canRevert) throw new MoveAborted(this.#cause)
  }

  #report({ pauseMs, ...progress }: MoveProgress): void {
    const longest =
      pauseMs === undefined ? {} : { pauseMs: Math.max(pauseMs, this.#progress.pauseMs ?? 0) }
    this.#progress = { ...this.#progress, ...progress, ...longest }
  }

  async #heartbeat({ isLast = false } = {}): Promise<void> {
    const move = await saveHeartbeat(
      this.#directory,
      { id: this.#run.move.id, token: this.#token },
      { step: this.#step, progress: this.#progress, error: this.#error, isLast },
    )
    this.#isSuperseded ||= move === undefined
    if (move === undefined) return
    this.#isReverting ||= move.status === 'reverting'
    if (this.#isReverting) this.#cause ??= move.error?.split(UNDO_FAILED)[0]
    this.#options.onProgress?.(move)
  }
}

/** True if a retry would fail again. */
function isPermanent(error: unknown): boolean {
  return isHoldfastError(error) && PERMANENT_CODES.has(error.code)
}
