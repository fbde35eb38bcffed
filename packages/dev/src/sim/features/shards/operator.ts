/**
 * A simulated operator, who moves buckets with the production mover and resumes it after a crash.
 *
 * The mover runs in a process of its own, as `holdfast shards move` does. The operator's requests
 * are kept outside that process, so they survive its crashes.
 *
 * Invariants:
 *   move-request-awaits-all-moves: A request is finished only when no move of the service is unfinished.
 *   one-move-per-request: A request records at most one move, however often it is retried.
 */
import { isHoldfastError, type Move, type Mover, sleep } from 'holdfast/internal'
import { describeError, type Incarnation, type Process } from '../../kernel/process.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'

const RETRY_MS = 250

/** Something that an operator asks the mover to do. */
export interface OperatorRequest {
  /** The name of the fault, which becomes the `reason` of the move. */
  readonly name: string
  /** Records the move, and returns it. Returns `undefined` if nothing is left to do. */
  readonly begin: (mover: Mover) => Promise<Move | undefined>
  readonly onProgress?: (move: Move) => void
}

/** The parts of a run that an operator uses. */
export interface OperatorContext {
  readonly scheduler: Scheduler
  readonly addProcess: (main: (incarnation: Incarnation) => Promise<void>) => Process
  readonly createMover: (incarnation: Incarnation) => Mover
}

/** Carries out requests, one after another. */
export class Operator {
  readonly process: Process
  readonly #context: OperatorContext
  readonly #requests: OperatorRequest[] = []
  /** The incarnation that is working on the requests. */
  #working: Incarnation | undefined
  #lastError: string | undefined

  constructor(context: OperatorContext) {
    this.#context = context
    this.process = context.addProcess(async (incarnation) => this.#work(incarnation))
  }

  /** The number of unfinished requests. */
  get backlog(): number {
    return this.#requests.length
  }

  /** Describes the request in progress, if there is one. */
  get pendingWork(): readonly string[] {
    const reason = this.#lastError === undefined ? '' : `: ${this.#lastError}`
    return this.#requests.slice(0, 1).map(({ name }) => `${name} has not finished${reason}`)
  }

  submit(request: OperatorRequest): void {
    this.#requests.push(request)
    const actor = this.process.alive
    if (actor === undefined) return this.process.start()
    const run = (): void => void this.#work(actor).catch((error) => actor.onUncaughtError(error))
    this.#context.scheduler.at({ afterUs: 0, actor, label: request.name, run })
  }

  async #work(incarnation: Incarnation): Promise<void> {
    if (this.#working === incarnation) return
    this.#working = incarnation
    const mover = this.#context.createMover(incarnation)
    let hasRun = false
    for (let [request] = this.#requests; request !== undefined; [request] = this.#requests) {
      const state = await this.#attempt(mover, request, { mayTakeOver: !hasRun })
      hasRun = state === 'unfinished' || (hasRun && state === 'failed')
      if (state === 'finished') this.#requests.shift()
      else await sleep(incarnation.world.timers, RETRY_MS)
    }
    this.#working = undefined
  }

  /** A move is taken from another mover only once, or two movers would interrupt each other forever. */
  async #attempt(
    mover: Mover,
    { name, begin, onProgress }: OperatorRequest,
    { mayTakeOver }: { readonly mayTakeOver: boolean },
  ): Promise<'finished' | 'unfinished' | 'failed'> {
    try {
      const known = (await mover.list()).find(({ reason }) => reason === name)
      const own = known ?? (await begin(mover))
      if (own !== undefined && isUnfinished(own) && (mayTakeOver || !own.hasMover))
        this.#note(await mover.run(own.id, { onProgress }))
      const unfinished = (await mover.list()).filter(isUnfinished)
      const abandoned = unfinished.find(({ hasMover }) => !hasMover)
      if (abandoned !== undefined) this.#note(await mover.run(abandoned.id))
      return unfinished.length === 0 ? 'finished' : 'unfinished'
    } catch (error) {
      if (!isHoldfastError(error)) throw error
      this.#lastError = describeError(error)
      this.#context.scheduler.note(this.process.name, 'move', this.#lastError)
      return 'failed'
    }
  }

  #note({ buckets, from, to, status, step, error }: Move): void {
    this.#lastError = error
    const state = `${status} at ${step}${error === undefined ? '' : `: ${error}`}`
    const detail = `buckets ${buckets.join(', ')} from ${from} to ${to}: ${state}`
    this.#context.scheduler.note(this.process.name, 'move', detail)
  }
}

function isUnfinished({ status }: Move): boolean {
  return status === 'running' || status === 'reverting'
}
