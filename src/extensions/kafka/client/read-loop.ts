/**
 * Repeats a step that reads from Kafka, and remembers its failures for the health endpoint.
 */
import { exponentialBackoffMs } from '../../../core/base/async/exponential-backoff.ts'
import { pause } from '../../../core/base/async/pause.ts'
import { FailureStreaks, type RelayProblem } from '../../../core/events/delivery/health.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'

const BACKOFF_MS = { base: 100, max: 4_000 }

/** Every partition fails during an outage, so each repeats its report only about once a minute. */
const FAILURES_PER_REPORT = 20

/** A loop that no error ends. */
export class ReadLoop {
  readonly #context: ServiceContext
  readonly #edge: string
  readonly #streaks: FailureStreaks
  readonly #shutdown = new AbortController()
  #running: Promise<void> | undefined

  constructor(context: ServiceContext, edge: string) {
    this.#context = context
    this.#edge = edge
    this.#streaks = new FailureStreaks(context.world.clock)
  }

  /** Runs `step` until `stop` is called. The step must wait if it has nothing to do. */
  start(step: (signal: AbortSignal) => Promise<void>): void {
    this.#running = this.#run(step)
  }

  problems(): readonly RelayProblem[] {
    return this.#streaks.problems()
  }

  /** Resolves when the current step has ended. */
  async stop(): Promise<void> {
    this.#shutdown.abort()
    await this.#running
  }

  async #run(step: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { world } = this.#context
    const { signal } = this.#shutdown
    let failures = 0
    let previous = ''
    while (!signal.aborted) {
      try {
        await step(signal)
        this.#streaks.recordSuccess(this.#edge)
        failures = 0
      } catch (error) {
        if (signal.aborted) return
        this.#streaks.recordFailure(this.#edge, error)
        if (failures % FAILURES_PER_REPORT === 0 || String(error) !== previous)
          reportError(this.#context, 'broker consumer', error)
        previous = String(error)
        const delayMs = exponentialBackoffMs(BACKOFF_MS.base, failures, BACKOFF_MS.max)
        await pause(world, (delayMs * (1 + world.random.float())) / 2, signal)
        failures += 1
      }
    }
  }
}
