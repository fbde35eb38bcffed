/**
 * The test runner: `run.ts unit|sim|integration [--full | FILE...]`, or `run.ts failures [ID...]`.
 *
 * Exits with 1 if a test fails or is skipped or a file has no tests, and with 2 if the run cannot start.
 */
import { relative } from 'node:path'
import { readDurations, saveDurations, sortLongestFirst } from './durations.ts'
import { failureModeFiles } from './failure-modes.ts'
import { installServers } from './install-servers.ts'
import { limitsFor } from './limits.ts'
import { type Result, runJobs } from './pool.ts'
import { jobsFor, type Suite, type SuiteJob, suiteJobs, SUITES } from './suites.ts'

const SLOWEST_COUNT = 10
const DURATIONS_FILE = '.holdfast/test-durations.json'

/** The memory for one process. Simulations keep several PGlite instances, and integration tests start servers. */
const BUDGET_MB = { unit: 1_000, other: 2_000 }

const COMMANDS: Readonly<Record<Suite, string>> = {
  unit: 'npm test',
  sim: 'npm run test:sim',
  integration: 'npm run test:integration',
}

function selectJobs([command, ...args]: readonly string[]): readonly SuiteJob[] {
  if (command === 'failures') {
    return failureModeFiles(args).flatMap((file) => SUITES.flatMap((suite) => jobsFor(file, suite)))
  }
  const suite = SUITES.find((each) => each === command)
  const isFull = args.join() === '--full'
  if (suite === undefined || (!isFull && args.some((arg) => arg.startsWith('-')))) {
    throw new Error(
      'Usage: run.ts unit|sim|integration [--full | FILE...], or run.ts failures [ID...]',
    )
  }
  if (isFull) process.env['TEST_SEED_MULTIPLIER'] ??= '1'
  if (isFull || args.length === 0) return suiteJobs(suite, isFull ? 'full' : 'push')
  return args.flatMap((arg) => {
    const file = relative('.', arg)
    const selected = jobsFor(file, suite)
    if (selected.length > 0) return selected
    const other = SUITES.find((each) => jobsFor(file, each).length > 0) ?? suite
    throw new Error(`${arg} is not in the ${suite} suite. Run \`${COMMANDS[other]} -- ${arg}\`.`)
  })
}

function formatResult({ label, durationMs, peakMb }: Result): string {
  const seconds = (durationMs / 1_000).toFixed(1)
  return `${seconds.padStart(6)} s ${peakMb.toFixed(0).padStart(5)} MB  ${label}`
}

let jobs: readonly SuiteJob[]
try {
  jobs = selectJobs(process.argv.slice(2))
  if (jobs.length === 0) throw new Error("No test files found. Run from the repository's root.")
  installServers([...new Set(jobs.flatMap(({ servers }) => servers))])
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exit(2)
}

const startedMs = performance.now()
const results: Result[] = []
const limits = limitsFor(process.argv[2] === 'unit' ? BUDGET_MB.unit : BUDGET_MB.other)
await runJobs(sortLongestFirst(jobs, readDurations(DURATIONS_FILE)), limits, (result) => {
  results.push(result)
  console.log(`${result.failures.length > 0 ? 'FAIL' : 'ok  '} ${formatResult(result)}`)
  for (const failure of result.failures) console.log(`  ${failure.replaceAll('\n', '\n    ')}`)
})

// The duration of a single file is mostly the startup of its process.
if (jobs.length > 1) saveDurations(DURATIONS_FILE, results)

if (results.length > SLOWEST_COUNT) {
  const slowest = results.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, SLOWEST_COUNT)
  console.log(`\nSlowest files:\n${slowest.map(formatResult).join('\n')}`)
}
const failures = results.flatMap((result) =>
  result.failures.map((failure) => `${result.label}: ${failure.split('\n', 1)[0]}`),
)
for (const failure of failures) console.log(`\nFAIL ${failure}`)
const passed = results.reduce((sum, result) => sum + result.passed, 0)
const seconds = Math.round((performance.now() - startedMs) / 1_000)
console.log(`\n${passed} passed, ${failures.length} failed, ${jobs.length} files, ${seconds} s`)
const peakMb = Math.round(Math.max(...results.map((result) => result.peakMb)))
console.log(`Up to ${limits.concurrency} processes at once. The largest used ${peakMb} MB.`)
process.exitCode = failures.length > 0 ? 1 : 0
