/**
 * The test runner: `run.ts unit|integration [FILE...]`, or `run.ts failures [ID...]`.
 *
 * Exits with 1 if a test fails or is skipped or a file has no tests, and with 2 if the run cannot start.
 */
import { availableParallelism } from 'node:os'
import { relative } from 'node:path'
import { failureModeFiles } from './failure-modes.ts'
import { installServers } from './install-servers.ts'
import { type Result, runJobs } from './pool.ts'
import { allTestFiles, CLUSTER_TEST, jobsFor, type SuiteJob } from './suites.ts'

const SLOWEST_COUNT = 10

function selectJobs([command, ...args]: readonly string[]): readonly SuiteJob[] {
  if (command === 'failures') {
    return failureModeFiles(args).flatMap((file) => [
      ...jobsFor(file, 'unit'),
      ...jobsFor(file, 'integration'),
    ])
  }
  if (command !== 'unit' && command !== 'integration') {
    throw new Error('Usage: run.ts unit|integration [FILE...], or run.ts failures [ID...]')
  }
  if (args.length === 0) {
    const files = allTestFiles().filter((file) => file !== CLUSTER_TEST)
    return files.flatMap((file) => jobsFor(file, command))
  }
  return args.flatMap((file) => {
    const selected = jobsFor(relative('.', file), command)
    if (selected.length > 0) return selected
    const other = command === 'unit' ? 'npm run test:integration' : 'npm test'
    throw new Error(`${file} is not in the ${command} suite. Run \`${other} -- ${file}\`.`)
  })
}

function formatResult({ label, durationMs }: Result): string {
  return `${(durationMs / 1_000).toFixed(1).padStart(6)} s  ${label}`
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
await runJobs(jobs, availableParallelism(), (result) => {
  results.push(result)
  console.log(`${result.failures.length > 0 ? 'FAIL' : 'ok  '} ${formatResult(result)}`)
  for (const failure of result.failures) console.log(`  ${failure.replaceAll('\n', '\n    ')}`)
})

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
process.exitCode = failures.length > 0 ? 1 : 0
