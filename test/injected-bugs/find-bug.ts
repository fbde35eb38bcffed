/**
 * Injects one bug, runs seeds until one fails, shrinks the failure, and prints the result as JSON.
 *
 *   node --conditions=holdfast-src test/injected-bugs/find-bug.ts lost-update [postgres] [--no-shrink]
 *
 * `--first-seed N` skips the seeds before N.
 *
 * Each bug needs its own process, because a patched module cannot be unloaded. The CPU time covers
 * the whole process, including the startup of Node and the databases, but not a PostgreSQL server.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { cpuUsage } from 'node:process'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import type { Violation } from 'holdfast-dev/sim'
import { bugs } from './bugs.ts'
import { injectBug } from './inject.ts'
import { judgeExplanation, type Verdict } from './places.ts'

/** The CPU time allowed for finding a bug, in seconds. */
const CPU_SECONDS_MAX = 60

/** The folder for the HTML report of each failing run. */
const REPORT_FOLDER = join('.holdfast', 'injected-bugs')

/** Shrinking has failed if more faults than this remain. */
export const FAULTS_MAX = 3

/** The result of searching for one bug. */
export interface SearchResult {
  readonly name: string
  readonly found: boolean
  /** From the start of the process to the first failing seed. */
  readonly cpuSeconds: number
  /** The number of faults after shrinking, or `undefined` if the bug was not found. */
  readonly faults: number | undefined
  readonly shrinkCpuSeconds: number | undefined
  readonly seeds: number
  /** The invariant that was violated. */
  readonly check: string | undefined
  readonly summary: readonly string[]
  readonly explanation: Verdict
}

/** These violations indicate a broken setup, so they do not count as finding the bug. */
const SETUP_VIOLATIONS: ReadonlySet<string> = new Set(['start', 'unsimulated-io', 'workload-error'])

/** Runs seeds against the patched system. */
type RunSeeds = (seeds: readonly number[]) => Promise<readonly Violation[]>

interface SearchOptions {
  readonly shrink: boolean
  readonly firstSeed: number
}

async function findBug(
  name: string,
  database: 'pglite' | 'postgres',
  { shrink, firstSeed }: SearchOptions,
): Promise<SearchResult> {
  const bug = bugs.find((each) => each.name === name)
  if (bug === undefined) throw new Error(`unknown bug '${name}'`)
  const assertInjected = injectBug(bug)
  // Import these only now, because modules that are already loaded are not patched.
  const { openPgliteMemory: postgres } = await import('../../packages/dev/src/pglite/index.ts')
  const {
    diagnose,
    renderReport,
    selectDiagramSteps,
    shrinkSimplest,
    simulateEach,
    summarizeFailure,
  } = await import('../../packages/dev/src/sim/index.ts')
  const { loadTarget } = await import('../../packages/dev/src/cli/sim/load-target.ts')
  const folder = fileURLToPath(new URL(`../../${bug.folder}`, import.meta.url))
  const { system, scenario } = await loadTarget(folder)
  const options = { ...scenario, database, postgres }
  const run: RunSeeds = async (seeds) =>
    (await simulateEach(system, { ...options, seeds })).flatMap(({ violations }) => violations)
  const { first, seeds } = await findFirstViolation(run, firstSeed)
  if (first === undefined) assertInjected()
  const cpu = cpuSeconds()
  const notFound = {
    faults: undefined,
    shrinkCpuSeconds: undefined,
    check: undefined,
    summary: [],
    explanation: 'silent' as const,
  }
  if (first === undefined) return { name, found: false, cpuSeconds: cpu, seeds, ...notFound }
  if (!shrink)
    return {
      name,
      found: true,
      cpuSeconds: cpu,
      seeds,
      ...notFound,
      check: first.check,
      summary: [first.detail],
    }
  const shrunk = await shrinkSimplest(system, options, first)
  const shrinkCpuSeconds = cpuSeconds() - cpu
  const summary = shrunk === undefined ? [] : summarizeFailure(shrunk)
  if (shrunk !== undefined) {
    mkdirSync(REPORT_FOLDER, { recursive: true })
    const replayCommand = `holdfast replay ${shrunk.token} ${bug.folder}`
    const html = renderReport({
      title: `${name}: ${first.check}`,
      summary,
      replayCommand,
      ...selectDiagramSteps(shrunk),
    })
    writeFileSync(join(REPORT_FOLDER, `${name}.html`), html)
  }
  return {
    name,
    found: true,
    cpuSeconds: cpu,
    seeds,
    faults: shrunk?.faults.length,
    shrinkCpuSeconds,
    check: first.check,
    summary,
    explanation: judgeExplanation(name, shrunk === undefined ? [] : diagnose(shrunk).places),
  }
}

async function findFirstViolation(
  run: RunSeeds,
  firstSeed: number,
): Promise<{ first?: Violation; seeds: number }> {
  let seeds = 0
  while (cpuSeconds() < CPU_SECONDS_MAX) {
    const [violation] = await run([firstSeed + seeds])
    seeds += 1
    if (violation === undefined) continue
    if (!SETUP_VIOLATIONS.has(violation.kind)) return { first: violation, seeds }
    throw new Error(`${violation.check}: ${violation.detail}`)
  }
  return { seeds }
}

function cpuSeconds(): number {
  const { user, system } = cpuUsage()
  return (user + system) / 1e6
}

if (import.meta.main) {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      'no-shrink': { type: 'boolean', default: false },
      'first-seed': { type: 'string', default: '1' },
    },
  })
  const [name = '', database] = positionals
  const result = await findBug(name, database === 'postgres' ? 'postgres' : 'pglite', {
    shrink: !values['no-shrink'],
    firstSeed: Number(values['first-seed']),
  })
  console.log(JSON.stringify(result))
}
