/** The description of one kind of wait, from which both its benchmark and its lines on the performance page follow. */
import type { Sampler } from '../method/benchmark.ts'
import type { Stage } from './deployment.ts'

/** One figure. Lower is always better. */
export interface Line {
  readonly label: string
  readonly metric: string
  /** The default is `ms`. */
  readonly unit?: string
  /** The default is `holdfast`. */
  readonly subject?: string
  /** The same metric of another subject, or another metric of the same subject. */
  readonly against?: string | { readonly metric: string; readonly label: string }
  /** The upper bounds of the ratio to `against`, or without it, of the figure itself. */
  readonly required?: number
  readonly target?: number
}

/** A workload. Its subjects are those that its lines name. */
export interface Row {
  readonly description: string
  readonly lines: readonly Line[]
  /** The default is three. A row that measures fixed timers, or that cannot be repeated, has one. */
  readonly rounds?: number
  start(stage: Stage): Promise<Sampler>
}

/** The unit of a line that measures the CPU time of all processes and of PostgreSQL. */
export const CPU = 'ms of CPU'
