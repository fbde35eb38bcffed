/**
 * Runs the workflow of one move in this process, and reports its progress.
 */
import type { Database } from '../../../db/index.ts'
import { type Code, HoldfastError, isHoldfastError } from '../../../base/errors/index.ts'
import { Wakeup } from '../../../base/async/index.ts'
import { type CallOutcome } from '../../workflows/index.ts'
import { sleep } from '../../../base/world/index.ts'
import { describeError, MoveAborted, MoverStopped } from './errors.ts'
import type { MoveRun } from './move-run.ts'
import { ABORTED, moveWorkflow } from './move-workflow.ts'
import { finishMove, type MoveProgress, saveHeartbeat } from './move-store.ts'
import type { MoveStep, RunMoveOptions } from './move.ts'
import { MoveSteps } from './steps.ts'

const HEARTBEAT_MS = 1_000

/** A step that cannot be skipped is tried this often. The operator then resumes the move. */
const FAILURES_MAX = 8

/** Separates the reason for a revert from the error that keeps it from finishing. */
const UNDO_FAILED = '. The revert is not complete: '

const PERMANENT_CODES: ReadonlySet<Code> = new Set([
  'HF_DB_FULL',
  'HF_DB_STATEMENT_FAILED',
  'HF_SHARD_MISMATCH',
])

/** The step of each of the workflow's operations. */
const STEPS = {
  prepare: 'prepare',
  copy: 'copy',
  catchUp: 'catch-up',
  verify: 'verify',
  cutOver: 'cut-over',
  cleanUp: 'clean-up',
  undo: 'undo',
} as const satisfies Record<keyof MoveSteps, MoveStep>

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
  #cancelReason: string | undefined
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
    this.#error = run.move.error?.split(UNDO_FAILED)[0]
  }

  /** @throws HF_DB_* if the directory or the source is unavailable. */
  async run(): Promise<void> {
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
      await this.#runWorkflow()
    } finally {
      state.isRunning = false
      stop.signal()
      await heartbeats
    }
    await this.#heartbeat({ isLast: true })
  }

  get #claim(): Parameters<typeof renewForegroundClaim>[1] {
    return { workflow: moveWorkflow(), id: this.#run.move.id, owner: `mover/${this.#token}` }
  }

  get #shouldStop(): boolean {
    return this.#isSuperseded || this.#options.signal?.aborted === true
  }

  async #runWorkflow(): Promise<void> {
    const { service, world } = this.#run
    while (!this.#shouldStop && this.#failures < FAILURES_MAX) {
      const result = await runInForeground({
        ...this.#claim,
        service,
        world,
        database: this.#directory,
        execute: (operation) => this.#execute(operation),
        shouldYield: () => this.#shouldStop,
      })
      if (result === undefined || result.status === 'completed' || result.status === 'compensated')
        return this.#finish()
      await this.#heartbeat()
      if (this.#shouldStop) break
      await sleep(world.timers, Math.min(Math.max(result.wakeInMs, 0), HEARTBEAT_MS))
      await this.#heartbeat()
    }
    return undefined
  }

  /** Ends the move after its workflow, so that a crash in between leaves something to resume. */
  async #finish(): Promise<void> {
    const { source, move } = this.#run
    const isCompleted = (await source.phase()) === 'completed'
    await finishMove(this.#directory, move.id, isCompleted ? 'completed' : 'reverted')
  }

  async #execute(operation: string): Promise<CallOutcome> {
    // The workflow's contract has exactly these operations.
    const name = operation as keyof MoveSteps
    this.#step = STEPS[name]
    try {
      await this.#heartbeat()
      if (name === 'undo')
        this.#cause ??= this.#cancelReason ?? this.#error ?? 'its mover was interrupted too often'
      // A cut-over first finds out whether the buckets are sealed or handed over.
      if (name !== 'cutOver') this.#throwIfStopped()
      await this.#steps[name]()
      this.#failures = 0
      this.#error = this.#cause
      return { kind: 'ok', value: undefined }
    } catch (error) {
      return this.#toOutcome(error)
    }
  }

  #toOutcome(error: unknown): CallOutcome {
    const detail = describeError(error)
    if (!(error instanceof MoverStopped))
      this.#error = this.#cause === undefined ? detail : this.#cause + UNDO_FAILED + detail
    const isFinal = error instanceof MoveAborted || isPermanent(error, this.#step)
    if (isFinal && this.#canRevert)
      return { kind: 'refused', refusal: { code: ABORTED, data: undefined } }
    this.#failures += 1
    const cause = isHoldfastError(error)
      ? error
      : new HoldfastError('HF_HANDLER_FAILED', { detail, cause: error })
    return { kind: 'unknown', error: cause }
  }

  get #canRevert(): boolean {
    return this.#step !== 'undo' && this.#step !== 'clean-up'
  }

  #throwIfStopped(): void {
    if (this.#shouldStop) throw new MoverStopped('the mover has stopped')
    if (this.#cancelReason !== undefined && this.#canRevert)
      throw new MoveAborted(this.#cancelReason)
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
    if (!isLast) this.#cancelReason ??= await renewForegroundClaim(this.#directory, this.#claim)
    this.#options.onProgress?.(move)
  }
}

/** True if a retry would fail again. A cut-over decides by itself whether it can still be reverted. */
function isPermanent(error: unknown, step: MoveStep): boolean {
  return isHoldfastError(error) && PERMANENT_CODES.has(error.code) && step !== 'cut-over'
}
