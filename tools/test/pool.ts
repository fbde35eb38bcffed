/**
 * Runs test files in a pool of processes.
 *
 * A process takes the next file when it has finished one. That balances the load, and starts PGlite and PostgreSQL
 * once per process. `node --test` offers only a process per file or one for all files. A process that has grown too
 * large is replaced between two files.
 */
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'

/** One run of one file. */
export interface Job {
  readonly file: string
  readonly label: string
  /** Only jobs with equal variables share a process. */
  readonly env: Readonly<Record<string, string>>
  /** True if the file needs a process of its own. */
  readonly isIsolated: boolean
}

/** The outcome of a job, or of a process that failed between jobs. It passed if it has no failures. */
export interface Result {
  readonly label: string
  readonly passed: number
  readonly failures: readonly string[]
  readonly durationMs: number
  /** The most memory that the process has used so far, without its child processes. It is 0 if the process died. */
  readonly peakMb: number
}

/** The bounds of a pool. */
export interface Limits {
  readonly concurrency: number
  /** A process whose resident memory exceeds this after a file is replaced. */
  readonly replaceAboveMb: number
}

/** What a process sends when it has finished a file. */
export interface FileReport extends Pick<Result, 'passed' | 'failures' | 'peakMb'> {
  readonly residentMb: number
}

/** Many tests start the CLI from its TypeScript sources. With a cache, that takes half the time. */
const NODE_COMPILE_CACHE = fileURLToPath(new URL('../../node_modules/.cache/node', import.meta.url))

/**
 * `--liftoff-only` turns off the optimizing compiler for WebAssembly. On PGlite, that compiler adds up to 500 MB to
 * the peak memory of a process, and takes as much time as it saves in a test.
 */
const NODE_FLAGS = ['--conditions=holdfast-src', '--liftoff-only']

const FILE_TIMEOUT_MS = 20 * 60_000
/** Covers the removal of several hundred test databases, which takes minutes on a loaded machine. */
const EXIT_TIMEOUT_MS = 5 * 60_000

/** Starts the jobs in order, at most `concurrency` at once, and calls `report` as each one ends. */
export async function runJobs(
  jobs: readonly Job[],
  { concurrency, replaceAboveMb }: Limits,
  report: (result: Result) => void,
): Promise<void> {
  const queue = [...jobs]
  const drain = async (): Promise<void> => {
    for (let job = queue.shift(); job !== undefined; job = queue.shift()) {
      await runProcess(job, queue, replaceAboveMb, report)
    }
  }
  await Promise.all(Array.from({ length: concurrency }, drain))
}

/** Runs `first` in a new process, followed by the jobs in the queue that can share it, until it is too large. */
function runProcess(
  first: Job,
  queue: Job[],
  replaceAboveMb: number,
  report: (result: Result) => void,
): Promise<void> {
  const reporter = new URL('./reporter.ts', import.meta.url)
  const child = fork(fileURLToPath(new URL('./worker.ts', import.meta.url)), [first.file], {
    execArgv: [...NODE_FLAGS, `--test-reporter=${reporter.href}`],
    // With NODE_TEST_CONTEXT inherited from `node --test`, Node would ignore the reporter.
    env: { NODE_COMPILE_CACHE, ...process.env, ...first.env, NODE_TEST_CONTEXT: undefined },
  })
  let current: Job | undefined = first
  let startedMs = performance.now()
  let hasFailures = false
  let isTimedOut = false
  const killAfter = (timeoutMs: number) =>
    setTimeout(() => {
      isTimedOut = true
      child.kill('SIGKILL')
    }, timeoutMs)
  let timer = killAfter(FILE_TIMEOUT_MS)
  const finish = (outcome: Omit<FileReport, 'residentMb'>): void => {
    const label = current?.label ?? `the process that started with ${first.label}`
    report({ ...outcome, label, durationMs: performance.now() - startedMs })
  }

  child.on('message', (outcome: FileReport) => {
    // Node sends messages of its own while a test imitates `node --watch`.
    if (!Array.isArray(outcome.failures)) return
    finish(outcome)
    hasFailures ||= outcome.failures.length > 0
    const isReusable = !first.isIsolated && outcome.residentMb <= replaceAboveMb
    const index = queue.findIndex(
      (job) => isReusable && !job.isIsolated && isDeepStrictEqual(job.env, first.env),
    )
    current = index === -1 ? undefined : queue.splice(index, 1)[0]
    startedMs = performance.now()
    clearTimeout(timer)
    timer = killAfter(current === undefined ? EXIT_TIMEOUT_MS : FILE_TIMEOUT_MS)
    // If the process has died, the handler below reports it.
    child.send({ file: current?.file }, () => {})
  })
  return new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (code, signal) => {
      clearTimeout(timer)
      const isExpected = current === undefined && (code === 0 || (code === 1 && hasFailures))
      const cause = isTimedOut ? 'timed out' : `exited with ${signal ?? `code ${code}`}`
      const when =
        current === undefined
          ? 'after its last file. Look for an open handle, or for an error in the output above'
          : 'before the file finished'
      const failures = [`The test process ${cause} ${when}.`]
      if (!isExpected) finish({ passed: 0, failures, peakMb: 0 })
      resolve()
    })
  })
}
