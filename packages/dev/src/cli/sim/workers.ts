/**
 * Distributes runs over worker processes, and returns the results in the order of the runs.
 *
 * Invariants:
 *   result-ignores-worker-count: The result does not depend on the number of workers or on their speed.
 *   leaking-workers-are-replaced: A worker is replaced once its memory has grown by `GROWTH_BYTES_MAX`, which bounds
 *     leaks in user code. It is not replaced earlier, because a new worker is slow for its first hundred seeds.
 *   abort-returns-finished-runs: When `signal` aborts, the workers stop and the finished runs are returned. If a worker
 *     stalls or dies, the others finish their current runs first.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { getCompileCacheDir } from 'node:module'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HoldfastError } from 'holdfast/internal'
import { type SeedResult, type Sweeper, VIOLATIONS_MAX } from '../../sim/index.ts'
import type { ScenarioPath } from './load-target.ts'
import {
  type RunName,
  runInThisProcess,
  type WorkerRequest,
  type WorkerResponse,
} from './worker.ts'

/**
 * The memory growth at which a worker is replaced (leaking-workers-are-replaced). It is several times the garbage that
 * normally accumulates between two runs.
 */
const GROWTH_BYTES_MAX = 512 * 1024 * 1024

const WORKER_FILE = fileURLToPath(
  new URL(`./worker.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url),
)

/** The results of the runs that finished. */
export interface FinishedRuns {
  /** The results by the index of their run, in that order. */
  readonly results: ReadonlyMap<number, SeedResult>
  /** The error of the worker that failed, if that is why some results are missing. */
  readonly failure: unknown
}

/** When to stop, and what to call after each run. */
export interface SearchControl {
  readonly signal: AbortSignal
  /** If false, the results end with the first run that has a violation. */
  readonly keepGoing: boolean
  readonly onResult: (result: SeedResult) => void
}

type Runner = (run: RunName, signal: AbortSignal) => Promise<SeedResult | undefined>

/** Processes that keep their databases and compiled code from one list of runs to the next. */
export class Workers implements Disposable {
  readonly #workers: readonly Worker[]
  readonly #runners: readonly Runner[]

  /** With a `count` of 0, this process does the work itself. */
  constructor(scenario: ScenarioPath, count: number) {
    this.#workers = Array.from({ length: count }, () => new Worker(scenario))
    this.#runners =
      count === 0
        ? [async (run, signal) => runInThisProcess({ ...scenario, run }, signal)]
        : this.#workers.map((each) => async (run, signal) => (await each.run(run, signal))?.result)
  }

  async run(runs: readonly RunName[], control: SearchControl): Promise<FinishedRuns> {
    const finished: (readonly [number, SeedResult])[] = []
    const { signal } = control
    let failure: unknown
    let [next, end, violations] = [0, runs.length, 0]
    const work = async (runner: Runner): Promise<void> => {
      while (next < end && violations < VIOLATIONS_MAX && !signal.aborted) {
        const index = next++
        const result = await runner(runs[index] ?? 0, signal)
        if (result === undefined) return
        finished.push([index, result])
        control.onResult(result)
        violations += result.violations.length
        if (result.violations.length > 0 && !control.keepGoing) end = Math.min(end, index + 1)
      }
    }
    const onError = (error: unknown): void => {
      if (signal.aborted && error === signal.reason) return
      // An error in this process has its stack, and concerns every run.
      if (this.#workers.length === 0 && finished.length === 0) throw error
      failure ??= error
      next = runs.length
    }
    await Promise.all(this.#runners.map(async (runner) => work(runner).catch(onError)))
    const wanted = finished.filter(([index]) => index < end).toSorted(([a], [b]) => a - b)
    return { results: new Map(wanted), failure }
  }

  [Symbol.dispose](): void {
    for (const worker of this.#workers) worker.end()
  }
}

type DoneResponse = Extract<WorkerResponse, { readonly status: 'done' }>

/** A worker process that is started on demand and replaced when it grows too large. */
export class Worker {
  readonly #scenario: ScenarioPath
  #process: ChildProcess | undefined
  /** The memory use after the first run, which includes the databases. */
  #baselineBytes: number | undefined

  constructor({ path, previousPath, database }: ScenarioPath) {
    this.#scenario = { path, previousPath, database }
  }

  /** Returns the worker's response, or `undefined` if the signal aborted first. */
  async run(run: RunName, signal: AbortSignal): Promise<DoneResponse | undefined> {
    return this.#ask({ run }, signal)
  }

  /** Calls a method of the worker's sweeper. It rejects with the signal's reason if that aborts first. */
  async sweep<Method extends keyof Sweeper>(
    method: Method,
    args: Parameters<Sweeper[Method]>,
    signal: AbortSignal,
  ): Promise<Awaited<ReturnType<Sweeper[Method]>>> {
    signal.throwIfAborted()
    const response = await this.#ask({ sweep: { method, args } }, signal)
    if (response === undefined) throw signal.reason
    // The worker has called that method, whose result is plain JSON.
    return response.swept as Awaited<ReturnType<Sweeper[Method]>>
  }

  async #ask(
    request: Pick<WorkerRequest, 'run' | 'sweep'>,
    signal: AbortSignal,
  ): Promise<DoneResponse | undefined> {
    this.#process ??= startProcess()
    const response = await sendRequest(this.#process, { ...this.#scenario, ...request }, signal)
    if (response?.status !== 'done') this.end()
    if (response === undefined) return undefined
    if (response.status === 'done') {
      // A worker that has only loaded the scenario has no databases yet.
      if (request.sweep?.method === 'describe') return response
      this.#baselineBytes ??= response.memoryBytes
      if (response.memoryBytes - this.#baselineBytes > GROWTH_BYTES_MAX) this.end()
      return response
    }
    if (response.status === 'stalled')
      throw new HoldfastError('HF_SIM_STALLED', { detail: response.message, fix: response.fix })
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `a simulation worker failed: ${response.message}`,
      fix: 'Run the command with --workers 1 to see the full error.',
    })
  }

  end(): void {
    // User code may handle SIGTERM, and a worker has nothing to clean up.
    this.#process?.kill('SIGKILL')
    this.#process = undefined
    this.#baselineBytes = undefined
  }
}

function startProcess(): ChildProcess {
  // Node.js reports the subfolder for its own version.
  const cache = getCompileCacheDir()
  const env = { ...(cache && { NODE_COMPILE_CACHE: dirname(cache) }), ...process.env }
  return fork(WORKER_FILE, { serialization: 'json', execArgv: workerFlags(), env })
}

async function sendRequest(
  worker: ChildProcess,
  request: WorkerRequest,
  signal: AbortSignal,
): Promise<WorkerResponse | undefined> {
  const { promise, resolve } = Promise.withResolvers<WorkerResponse | undefined>()
  const onMessage = (response: WorkerResponse): void => resolve(response)
  const onExit = (code: number | null, exitSignal: string | null): void =>
    resolve({ status: 'failed', message: `it exited with ${code ?? exitSignal ?? 'no exit code'}` })
  const onAbort = (): void => resolve(undefined)
  worker.on('message', onMessage).once('exit', onExit)
  signal.addEventListener('abort', onAbort)
  try {
    worker.send(request)
    return await promise
  } finally {
    worker.off('message', onMessage).off('exit', onExit)
    signal.removeEventListener('abort', onAbort)
  }
}

/**
 * Returns this process's Node.js flags without the test runner's, so that a worker started by a
 * test does not run as one.
 */
function workerFlags(): string[] {
  return process.execArgv.filter((flag) => !flag.startsWith('--test'))
}
