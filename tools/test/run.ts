/**
 * `npm test`: runs the fast suite, or the named suites, files, folders and failure modes.
 *
 * Exits with 1 if a test fails or is skipped or a file has no tests, and with 2 if the run cannot start.
 */
import { existsSync, statSync } from 'node:fs'
import { relative } from 'node:path'
import { parseArgs } from 'node:util'
import { installPackages } from '../install-packages.ts'
import { failureModeFile } from './failure-modes.ts'
import { installServers } from './install-servers.ts'
import { limitsFor } from './limits.ts'
import { partOf, PARTS } from './parts.ts'
import { type Result, runJobs } from './pool.ts'
import { allTestFiles, jobsFor, type Level, type SuiteJob, SUITES } from './suites.ts'

const USAGE = `Usage: npm test -- [--full] [--part PART] [SUITE...] [FILE | FOLDER | FAILURE_MODE...]
The suites are ${SUITES.join(', ')}. The parts are ${PARTS.join(', ')}.`

/** On a push, a file that takes more CPU time than this is listed at the end, so that someone makes it smaller. */
const CPU_BUDGET_MS = { fast: 4_000, slow: 15_000, integration: 15_000 }

function selectJobs(args: readonly string[], level: Level, part?: string): readonly SuiteJob[] {
  if (part !== undefined && !PARTS.includes(part)) throw new Error(`There is no part '${part}'.`)
  const suites = args.filter((arg) => SUITES.some((suite) => suite === arg))
  const names = args.filter((arg) => !suites.includes(arg))
  if (args.length === 0 && part === undefined) suites.push('fast')
  const files = names.length > 0 ? [...new Set(names.flatMap(findFiles))] : allTestFiles()
  const jobs = files
    .filter((file) => part === undefined || partOf(file) === part)
    .flatMap((file) => jobsFor(file, level))
    .filter(({ suite }) => suites.length === 0 || suites.includes(suite))
  if (jobs.length === 0) throw new Error('No test file matches. A `.full.test.ts` needs --full.')
  return jobs
}

function findFiles(name: string): readonly string[] {
  if (!existsSync(name)) return [failureModeFile(name)]
  const path = relative('.', name)
  if (statSync(name).isFile()) return [path]
  return allTestFiles().filter((file) => file.startsWith(`${path}/`))
}

/** Selects the jobs, and installs what they need. */
function prepare(): readonly SuiteJob[] {
  const { values, positionals } = parseArgs({
    options: { full: { type: 'boolean' }, part: { type: 'string' } },
    allowPositionals: true,
  })
  const level = values.full === true ? 'full' : 'push'
  process.env['TEST_LEVEL'] = level
  const jobs = selectJobs(positionals, level, values.part)
  if (jobs.some(({ suite }) => suite !== 'fast')) installPackages(['build', 'libraries'])
  installServers([...new Set(jobs.flatMap(({ servers }) => servers))])
  return jobs
}

/** Lets the child processes of tests start from a bundle. The import is late, because the fast suite has no bundler. */
async function useBundle(): Promise<void> {
  const { updateBundle } = await import('./bundle.ts')
  await updateBundle()
  process.env['TEST_BUNDLE'] = '1'
}

function toSeconds(ms: number): string {
  return (ms / 1_000).toFixed(1)
}

function formatResult({ label, wallMs, cpuMs, peakMb }: Result): string {
  const [wall, cpu] = [wallMs, cpuMs].map((ms) => toSeconds(ms).padStart(6))
  return `${wall} s ${cpu} s CPU ${peakMb.toFixed(0).padStart(5)} MB  ${label}`
}

function printResult(result: Result): void {
  console.log(`${result.failures.length > 0 ? 'FAIL' : 'ok  '} ${formatResult(result)}`)
  for (const { name, wallMs } of result.slowTests)
    console.log(`${toSeconds(wallMs).padStart(11)} s   ${name}`)
  for (const failure of result.failures) console.log(`  ${failure.replaceAll('\n', '\n    ')}`)
}

let jobs: readonly SuiteJob[]
try {
  jobs = prepare()
} catch (error) {
  console.error(`${error instanceof Error ? error.message : String(error)}\n\n${USAGE}`)
  process.exit(2)
}

const startedMs = performance.now()
const results: Result[] = []
const overBudget: Result[] = []
for (const suite of SUITES) {
  const ofSuite = jobs.filter((job) => job.suite === suite)
  if (suite !== 'fast' && ofSuite.length > 0) await useBundle()
  await runJobs(ofSuite, limitsFor(suite), (result) => {
    results.push(result)
    if (result.cpuMs > CPU_BUDGET_MS[suite]) overBudget.push(result)
    printResult(result)
  })
}

if (overBudget.length > 0 && process.env['TEST_LEVEL'] === 'push') {
  const lines = overBudget.toSorted((a, b) => b.cpuMs - a.cpuMs).map(formatResult)
  console.log(`\nFiles that took more CPU time than their suite's budget:\n${lines.join('\n')}`)
}
const failures = results.flatMap((result) =>
  result.failures.map((failure) => `${result.label}: ${failure.split('\n', 1)[0]}`),
)
for (const failure of failures) console.log(`\nFAIL ${failure}`)
const sum = (field: 'passed' | 'cpuMs') => results.reduce((total, each) => total + each[field], 0)
const time = `${toSeconds(performance.now() - startedMs)} s, ${toSeconds(sum('cpuMs'))} s CPU`
console.log(`\n${sum('passed')} passed, ${failures.length} failed, ${jobs.length} files, ${time}`)
process.exitCode = failures.length > 0 ? 1 : 0
