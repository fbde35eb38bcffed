/**
 * Shows what a simulation command is doing, on standard error. On a terminal it updates one line in
 * place. Otherwise it prints a line every five seconds.
 */
import type { SeedResult } from '../../sim/index.ts'
import { afterUnref, nodeClock, paint, plural } from 'holdfast/internal'

const INTERVAL_MS = { terminal: 250, log: 5_000 }

const CLEAR_LINE = '\r\u001B[K'

/** Formats the estimated remaining time, such as `20 s left`. */
export type RemainingTimeFormatter = (progress: {
  readonly done: number
  readonly perSecond: number
}) => string

/** Estimates the remaining time for a fixed number of seeds. */
export function estimateRemaining(seeds: number): RemainingTimeFormatter {
  return ({ done, perSecond }) => `${(Math.max(0, seeds - done) / perSecond).toFixed(0)} s left`
}

/** The progress display of one command. It runs from its creation until `end`. */
export class Progress {
  /** What the command is doing now. */
  status = 'starting the databases'
  readonly #output: Pick<NodeJS.WriteStream, 'isTTY' | 'write'>
  readonly #startedMs = nodeClock.monotonicMs()
  #cancel: () => void

  constructor(
    output: Pick<NodeJS.WriteStream, 'isTTY' | 'write'> = process.stderr,
    after: typeof afterUnref = afterUnref,
  ) {
    this.#output = output
    const intervalMs = output.isTTY ? INTERVAL_MS.terminal : INTERVAL_MS.log
    const show = (): void => {
      const line = `[${this.#elapsedSeconds.toFixed(0)} s] ${this.status}`
      output.write(output.isTTY ? CLEAR_LINE + line : `${line}\n`)
      this.#cancel = after(intervalMs, show)
    }
    this.#cancel = after(intervalMs, show)
  }

  get #elapsedSeconds(): number {
    return (nodeClock.monotonicMs() - this.#startedMs) / 1_000
  }

  /** Returns a function that counts a finished seed. */
  countSeeds(formatRemaining: RemainingTimeFormatter): (result: SeedResult) => void {
    const covered = new Set<string>()
    let [done, failed] = [0, 0]
    return ({ violations, faultsFired }) => {
      done += 1
      failed += violations.length > 0 ? 1 : 0
      for (const fault of faultsFired) covered.add(fault.replace(/#\d+$/, ''))
      const perSecond = done / Math.max(this.#elapsedSeconds, 0.001)
      this.status = [
        plural(done, 'seed'),
        `${perSecond.toFixed(1)} seeds/s`,
        `${covered.size} faults covered`,
        failed === 0 ? 'none failed' : paint('red', `${failed} failed`, process.stderr),
        formatRemaining({ done, perSecond }),
      ].join(', ')
    }
  }

  /** Returns a function that counts a run of an activity such as `shrinking seed 7`. */
  countRuns(activity: string): () => void {
    let runs = 0
    this.status = activity
    return () => {
      this.status = `${activity}, ${plural((runs += 1), 'run')} so far`
    }
  }

  /** Call it before other output, which would otherwise continue the line on a terminal. */
  clear(): void {
    if (this.#output.isTTY) this.#output.write(CLEAR_LINE)
  }

  end(): void {
    this.#cancel()
    this.clear()
  }
}
