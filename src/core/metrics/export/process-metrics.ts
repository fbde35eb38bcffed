/**
 * Measures the CPU time, memory and event loop of the process, for `/metrics`. The names are those
 * of the Prometheus client libraries, so that existing dashboards for Node.js work.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { Clock } from '../../base/world/world.ts'

/** The current value of a metric that has no labels. */
export interface ProcessMetric {
  /** The name in Prometheus. A counter's name ends with `_total`. */
  readonly name: string
  readonly help: string
  readonly value: number
}

/** How often the event loop is sampled. */
const RESOLUTION_MS = 10

/** Samples the event loop until it is closed. It does not keep the process alive. */
export class ProcessMetrics {
  readonly #delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS })
  readonly #startSeconds: number

  constructor(clock: Clock) {
    this.#startSeconds = Math.round(clock.wallMs() / 1_000 - process.uptime())
    this.#delay.enable()
  }

  /** Returns the current values, and starts a new period for the event loop's lag. */
  read(): readonly ProcessMetric[] {
    const { user, system } = process.cpuUsage()
    const { rss, heapUsed, heapTotal } = process.memoryUsage()
    const [p99, max] = [toLagSeconds(this.#delay.percentile(99)), toLagSeconds(this.#delay.max)]
    this.#delay.reset()
    const rows = [
      ['process_cpu_seconds_total', 'User and system CPU time', (user + system) / 1e6],
      ['process_resident_memory_bytes', 'Resident memory', rss],
      ['process_start_time_seconds', 'Unix time of the start', this.#startSeconds],
      ['nodejs_heap_size_used_bytes', 'JavaScript heap in use', heapUsed],
      ['nodejs_heap_size_total_bytes', 'JavaScript heap that is allocated', heapTotal],
      ['nodejs_eventloop_lag_p99_seconds', '99th percentile of lag since the last scrape', p99],
      ['nodejs_eventloop_lag_max_seconds', 'Longest lag since the last scrape', max],
    ] as const
    return rows.map(([name, help, value]) => ({ name, help, value }))
  }

  close(): void {
    this.#delay.disable()
  }
}

/** A sample is the whole time between two runs of a timer, which includes the timer's interval. */
function toLagSeconds(sampleNs: number): number {
  return Math.max(0, sampleNs - RESOLUTION_MS * 1e6) / 1e9
}
