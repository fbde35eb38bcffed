/** Reads and updates `bench/results.json`, which holds the latest saved run of each benchmark. */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { dirname, join } from 'node:path'
import { comparisons } from '../comparisons.ts'
import { targets } from '../targets.ts'
import { updateWaits } from '../waits/page.ts'
import { CHART_NAME, renderComparisonChart, updateComparisons, updateTargets } from './page.ts'
import { ROOT } from './paths.ts'
import { round } from './report.ts'
import type { Run } from './rounds.ts'

/** A run, with the commit and the machine on which it was measured. */
export interface SavedRun extends Run {
  readonly commit: string
  readonly machine: string
}

/** The saved runs, by benchmark name. */
export type Results = Readonly<Record<string, SavedRun>>

const RESULTS_FILE = join(ROOT, 'bench', 'results.json')

/** The page that presents the results. */
export const PAGE_FILE = join(ROOT, 'docs', 'design', 'performance.md')

/** The page that compares the results with our own targets. */
export const TARGETS_FILE = join(ROOT, 'bench', 'targets.md')

/** The chart with which the page starts. */
export const CHART_FILE = join(dirname(PAGE_FILE), CHART_NAME)

/** Returns the saved runs. */
export function readResults(): Results {
  // Only `saveRun` writes this file.
  return JSON.parse(readFileSync(RESULTS_FILE, 'utf8')) as Results
}

/** Replaces the entry of one benchmark and regenerates the page. */
export function saveRun(name: string, run: Run): void {
  const commit = execute('git', 'rev-parse', '--short', 'HEAD')
  const cpu = cpus()[0]?.model.trim() ?? process.arch
  const machine = `${cpu}, ${availableParallelism()} cores, Node ${process.versions.node}`
  const results: Results = { ...readResults(), [name]: { commit, machine, ...run } }
  const json = JSON.stringify(results, (_key, value: unknown) =>
    typeof value === 'number' ? round(value) : value,
  )
  writeFileSync(RESULTS_FILE, json)
  execute('oxfmt', RESULTS_FILE)
  writePage()
}

/** Regenerates the chart and the tables of both pages from the saved runs. */
export function writePage(): void {
  const results = readResults()
  writeFileSync(CHART_FILE, renderComparisonChart(comparisons, results))
  const page = updateWaits(readFileSync(PAGE_FILE, 'utf8'), results)
  writeFileSync(PAGE_FILE, updateComparisons(page, comparisons, results))
  writeFileSync(TARGETS_FILE, updateTargets(readFileSync(TARGETS_FILE, 'utf8'), targets, results))
  execute('oxfmt', PAGE_FILE, TARGETS_FILE)
}

function execute(command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, { cwd: ROOT, encoding: 'utf8' }).trim()
}
