/**
 * The test runner. It runs a suite, the tests of failure modes, or a part of `.ci/run --full`.
 *
 * Exits with 1 if a test fails or is skipped or a file has no tests, and with 2 if the run cannot start.
 */
import { relative } from 'node:path'
import { failureModeFiles } from './failure-modes.ts'
import { installServers } from './install-servers.ts'
import { limitsFor } from './limits.ts'
import { partOf, PARTS } from './parts.ts'
import { type Result, runJobs } from './pool.ts'
import { jobsFor, type Suite, type SuiteJob, suiteJobs, SUITES } from './suites.ts'
import {
  latestTimings,
  readTimings,
  RECORDED_TIMINGS,
  schedule,
  toSeconds,
  writeTimings,
} from './timings.ts'

const USAGE = `Usage: run.ts ${SUITES.join('|')} [--full] [FILE...]
       run.ts failures [--full] [ID...]
       run.ts part [--full] ${PARTS.join('|')}`

const SLOWEST_COUNT = 10

/** The memory for one process. Simulations keep several PGlite instances, and integration tests start servers. */
const BUDGET_MB = { unit: 1_000, other: 2_000 }

const COMMANDS: Readonly<Record<Suite, string>> = {
  unit: 'npm test',
  sim: 'npm run test:sim',
  integration: 'npm run test:integration',
}

const [command, ...args] = process.argv.slice(2).filter((arg) => arg !== '--full')
const level = process.argv.includes('--full') ? 'full' : 'push'
process.env['TEST_LEVEL'] = level

function selectJobs(): readonly SuiteJob[] {
  if (command === 'failures') {
    const files = failureModeFiles(args)
    return SUITES.flatMap((suite) => files.flatMap((file) => jobsFor(file, suite, level)))
  }
  if (command === 'part' && PARTS.includes(args.join())) {
    const all = SUITES.flatMap((suite) => suiteJobs(suite, level))
    return all.filter(({ file }) => partOf(file) === args.join())
  }
  const suite = SUITES.find((each) => each === command)
  if (suite === undefined || args.some((arg) => arg.startsWith('-'))) throw new Error(USAGE)
  if (args.length === 0) return suiteJobs(suite, level)
  return args.flatMap((arg) => {
    const file = relative('.', arg)
    const selected = jobsFor(file, suite, level)
    if (selected.length > 0) return selected
    const other = SUITES.find((each) => jobsFor(file, each, level).length > 0) ?? suite
    throw new Error(`${arg} is not in the ${suite} suite. Run \`${COMMANDS[other]} -- ${arg}\`.`)
  })
}

function formatResult({ label, wallMs, cpuMs, peakMb }: Result): string {
  const [wall, cpu] = [wallMs, cpuMs].map((ms) => toSeconds(ms).padStart(6))
  return `${wall} s ${cpu} s CPU ${peakMb.toFixed(0).padStart(5)} MB  ${label}`
}

let jobs: readonly SuiteJob[]
try {
  jobs = selectJobs()
  if (jobs.length === 0) throw new Error("No test files found. Run from the repository's root.")
  installServers([...new Set(jobs.flatMap(({ servers }) => servers))])
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exit(2)
}

const startedMs = performance.now()
const results: Result[] = []
const limits = limitsFor(command === 'unit' ? BUDGET_MB.unit : BUDGET_MB.other)
await runJobs(schedule(jobs, readTimings(RECORDED_TIMINGS)), limits, (result) => {
  results.push(result)
  console.log(`${result.failures.length > 0 ? 'FAIL' : 'ok  '} ${formatResult(result)}`)
  for (const { name, wallMs } of result.slowTests)
    console.log(`${toSeconds(wallMs).padStart(11)} s   ${name}`)
  for (const failure of result.failures) console.log(`  ${failure.replaceAll('\n', '\n    ')}`)
})

const succeeded = results.filter((result) => result.failures.length === 0)
writeTimings(latestTimings(level), [...readTimings(latestTimings(level)), ...succeeded])

if (results.length > SLOWEST_COUNT) {
  const slowest = results.toSorted((a, b) => b.wallMs - a.wallMs).slice(0, SLOWEST_COUNT)
  console.log(`\nSlowest files:\n${slowest.map(formatResult).join('\n')}`)
}
const failures = results.flatMap((result) =>
  result.failures.map((failure) => `${result.label}: ${failure.split('\n', 1)[0]}`),
)
for (const failure of failures) console.log(`\nFAIL ${failure}`)
const sum = (field: 'passed' | 'cpuMs') => results.reduce((total, each) => total + each[field], 0)
const time = `${toSeconds(performance.now() - startedMs)} s, ${toSeconds(sum('cpuMs'))} s CPU`
console.log(`\n${sum('passed')} passed, ${failures.length} failed, ${jobs.length} files, ${time}`)
process.exitCode = failures.length > 0 ? 1 : 0
