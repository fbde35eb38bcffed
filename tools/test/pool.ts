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
import {
  GARBAGE_COLLECTOR_FLAGS,
  OPTIMIZING_NODE_FLAGS,
  SOURCE_NODE_FLAGS,
} from '../../test/support/node-options.ts'

/** One run of one file. */
export interface Job {
  readonly file: string
  readonly label: string
  /** Only jobs with equal variables share a process. */
  readonly env: Readonly<Record<string, string>>
  /** True if a process that starts with this job should optimize PGlite's WebAssembly. */
  readonly isOptimized?: boolean
}

/** The outcome of a job, or of a process that failed between jobs. It passed if it has no failures. */
export interface Result {
  readonly label: string
  readonly passed: number
  readonly failures: readonly string[]
  readonly slowTests: readonly { readonly name: string; readonly wallMs: number }[]
  readonly wallMs: number
  /** Includes the servers and commands that the process has started. It is 0 if the process died. */
  readonly cpuMs: number
  /** The most memory that the process has used so far, without its child processes. It is 0 if the process died. */
  readonly peakMb: number
}

/** The bounds of a pool. */
export interface Limits {
  readonly processes: number
  /** A process whose resident memory exceeds this after a file is replaced. */
  readonly replaceAboveMb: number
}

/** What a process sends when it has finished a file. */
export interface FileReport extends Omit<Result, 'label' | 'wallMs'> {
  readonly residentMb: number
}

/** Many tests start the CLI from its TypeScript sources. With a cache, that takes half the time. */
const NODE_COMPILE_CACHE = fileURLToPath(new URL('../../node_modules/.cache/node', import.meta.url))

/** By default, glibc returns a PostgreSQL session's memory to the kernel after each large plan. See mallopt(3). */
const MALLOC_SETTINGS = {
  MALLOC_TOP_PAD_: String(16 * 2 ** 20),
  MALLOC_MMAP_THRESHOLD_: String(32 * 2 ** 20),
}

const FILE_TIMEOUT_MS = 20 * 60_000
/** Covers the removal of several hundred test databases, which takes minutes on a loaded machine. */
const EXIT_TIMEOUT_MS = 5 * 60_000

/** Starts the jobs in order, within the limits, and calls `report` as each one ends. */
export async function runJobs(
  jobs: readonly Job[],
  { processes, replaceAboveMb }: Limits,
  report: (result: Result) => void,
): Promise<void> {
  const queue = [...jobs]
  const take: TakeJob = (matches = () => true) => {
    const at = queue.findIndex(matches)
    return at === -1 ? undefined : queue.splice(at, 1)[0]
  }
  const drain = async (): Promise<void> => {
    for (let job = take(); job !== undefined; job = take()) {
      await runProcess(job, take, replaceAboveMb, report)
    }
  }
  await Promise.all(Array.from({ length: processes }, drain))
}

/** Removes the first matching job from the queue. */
type TakeJob = (matches?: (job: Job) => boolean) => Job | undefined

/** Runs `first` in a new process, followed by the jobs in the queue that can share it, until it is too large. */
function runProcess(
  first: Job,
  take: TakeJob,
  replaceAboveMb: number,
  report: (result: Result) => void,
): Promise<void> {
  const reporter = new URL('./reporter.ts', import.meta.url)
  const flags = first.isOptimized === true ? OPTIMIZING_NODE_FLAGS : SOURCE_NODE_FLAGS
  const child = fork(fileURLToPath(new URL('./worker.ts', import.meta.url)), [first.file], {
    execArgv: [...flags, ...GARBAGE_COLLECTOR_FLAGS, `--test-reporter=${reporter.href}`],
    // With NODE_TEST_CONTEXT inherited from `node --test`, Node would ignore the reporter.
    env: {
      NODE_COMPILE_CACHE,
      ...MALLOC_SETTINGS,
      // As under `holdfast dev`, a service without a URL gets an embedded database.
      HOLDFAST_DEV_EMBEDDED: 'true',
      ...process.env,
      NODE_ENV: 'test',
      ...first.env,
      NODE_TEST_CONTEXT: undefined,
    },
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
    report({ ...outcome, label, wallMs: performance.now() - startedMs })
  }

  child.on('message', (outcome: FileReport) => {
    // Node sends messages of its own while a test imitates `node --watch`.
    if (!Array.isArray(outcome.failures)) return
    finish(outcome)
    hasFailures ||= outcome.failures.length > 0
    // A failed test may have left something running, which must not make the next file fail too.
    const isReusable = !hasFailures && outcome.residentMb <= replaceAboveMb
    current = take((job) => isReusable && isDeepStrictEqual(job.env, first.env))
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
      if (!isExpected) finish({ passed: 0, failures, slowTests: [], cpuMs: 0, peakMb: 0 })
      resolve()
    })
  })
}
