/** Summarizes a run, and writes its result, history and plot. */
import { writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { requireServer } from '../../tools/test/servers.ts'
import type { Violation } from './checks.ts'
import type { Attempt, FaultRecord, History } from './history.ts'
import { run } from './host.ts'
import type { Options } from './options.ts'
import { renderPlot } from './plot.ts'
import type { Promotion } from './primary-monitor.ts'
import { PATRONI, POSTGRES } from './programs.ts'
import { nowMs } from './wait.ts'

/** The names of the files in the output directory. */
export const OUTPUT_FILES = { result: 'result.json', history: 'history.jsonl', plot: 'plot.svg' }

/** A failover, and how long Holdfast needed to follow it. */
export interface Failover extends Promotion {
  /** The faults that were in effect. */
  readonly faults: readonly string[]
  /**
   * The time from the new primary's first commit until the slowest instance acknowledged an append.
   * Instances with a fault of their own are left out. It is `null` if one never did.
   */
  readonly resumedAfterMs: number | null
}

/** The contents of `result.json`. */
export interface Result {
  readonly verdict: 'passed' | 'failed'
  readonly violations: readonly Violation[]
  readonly options: Omit<Options, 'out'>
  readonly versions: readonly string[]
  readonly cores: number
  readonly durationMs: number
  /** The number of requests by operation and outcome. */
  readonly requests: Readonly<Record<string, number>>
  /** The number of requests that were not accepted or refused, by error code. */
  readonly errors: Readonly<Record<string, number>>
  readonly failovers: readonly Failover[]
  readonly faults: readonly FaultRecord[]
  readonly checks: readonly string[]
}

interface FinishedRun extends Pick<Result, 'violations' | 'checks'> {
  readonly options: Options
  readonly history: History
  readonly promotions: readonly Promotion[]
}

/** Writes the files and prints a summary. */
export function writeReport(finished: FinishedRun): void {
  const { history, promotions, violations, checks } = finished
  const { out, ...options } = finished.options
  const { attempts, faults } = history
  const errors = attempts.filter(({ outcome }) => outcome === 'failed' || outcome === 'unknown')
  const programs = [requireServer(POSTGRES), requireServer(PATRONI), requireServer('etcd-server')]
  const result: Result = {
    verdict: violations.length === 0 ? 'passed' : 'failed',
    violations,
    options,
    versions: [
      `Node.js ${process.versions.node}`,
      ...programs.map((program) => run([program, '--version']).split('\n', 1).join('')),
    ],
    cores: availableParallelism(),
    durationMs: nowMs(),
    requests: countBy(attempts, ({ operation, outcome }) => `${operation} ${outcome}`),
    errors: countBy(errors, ({ code }) => String(code)),
    failovers: promotions.slice(1).map((each) => measureFailover(each, history)),
    faults,
    checks,
  }
  const lines = attempts.map((attempt) => `${JSON.stringify(attempt)}\n`)
  writeFileSync(join(out, OUTPUT_FILES.history), lines.join(''))
  writeFileSync(join(out, OUTPUT_FILES.result), `${JSON.stringify(result, undefined, 2)}\n`)
  writeFileSync(join(out, OUTPUT_FILES.plot), renderPlot(result, attempts))
  console.log(`\n${summarize(result)}\nThe result, history, plot and logs are in ${out}`)
}

/** Measures how long writes took to resume after a promotion. */
export function measureFailover(
  promotion: Promotion,
  { attempts, faults }: Pick<History, 'attempts' | 'faults'>,
): Failover {
  const { atMs } = promotion
  const active = faults.filter(({ startedMs, endedMs }) => startedMs <= atMs && atMs <= endedMs)
  const affected = new Set(active.flatMap(({ hosts }) => hosts))
  const appends = attempts.filter((each) => each.operation === 'append' && !affected.has(each.host))
  const delays = [...Map.groupBy(appends, ({ host }) => host).values()].map((own) => {
    const first = own.find(({ outcome, endedMs }) => outcome === 'ok' && endedMs > atMs)
    return (first?.endedMs ?? Infinity) - atMs
  })
  const slowestMs = Math.round(Math.max(...delays))
  const resumedAfterMs = Number.isFinite(slowestMs) ? slowestMs : null
  return { ...promotion, faults: active.map(({ name }) => name), resumedAfterMs }
}

function countBy(attempts: readonly Attempt[], keyOf: (attempt: Attempt) => string) {
  const groups = [...Map.groupBy(attempts, keyOf)].toSorted(([a], [b]) => a.localeCompare(b))
  return Object.fromEntries(groups.map(([key, group]) => [key, group.length]))
}

function summarize({ requests, failovers, faults, violations, checks, options }: Result): string {
  const counts = Object.entries(requests).map(([name, count]) => `${count} ${name}`)
  return [
    `Requests: ${counts.join(', ')}`,
    `Faults: ${faults.length}. Failovers: ${failovers.length}. Writes resumed after:`,
    ...failovers.map(({ resumedAfterMs: ms, faults: names, interrupted }) => {
      const delay = ms === null ? 'never' : `${(ms / 1_000).toFixed(1)} s`
      return `${delay.padStart(9)}  ${names.join('; ') || 'no fault'} [${interrupted.join(', ')}]`
    }),
    ...violations.map(({ check, detail }) => `FAILED  ${check}: ${detail}`),
    ...(violations.length === 0 ? [`All ${checks.length} checks passed.`] : []),
    `Seed: ${options.seed}`,
  ].join('\n')
}
