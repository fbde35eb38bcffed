/**
 * Distributes seeds over worker processes in small batches, and returns the results in seed order.
 *
 * Invariants:
 *   R1. The result does not depend on the number of workers or on their speed.
 *   R2. A worker is replaced once its memory has grown by `GROWTH_BYTES_MAX`, which bounds leaks in
 *       user code. It is not replaced earlier, because a new worker is slow for its first hundred
 *       seeds.
 *   R3. When `signal` aborts, or a worker stalls or dies, the other workers stop and the finished
 *       seeds are returned.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { assert, HoldfastError } from 'holdfast/internal'
import type { SeedResult } from '../../sim/index.ts'
import type { ScenarioPath } from './confirm.ts'
import type { WorkerRequest, WorkerResponse } from './worker.ts'

/** The maximum number of seeds in a batch, which is a few seconds of work. */
const BATCH_SIZE_MAX = 5

/**
 * The memory growth at which a worker is replaced (R2). It is several times the garbage that
 * normally accumulates between two batches.
 */
const GROWTH_BYTES_MAX = 512 * 1024 * 1024

const WORKER_FILE = fileURLToPath(
  new URL(`./worker.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url),
)

/** The results of the seeds that finished. */
export interface FinishedSeeds {
  /** The results in the order of the requested seeds. A seed may appear more than once. */
  readonly each: readonly (readonly [seed: number, result: SeedResult])[]
  /** The error of the worker that failed, if that is why some results are missing. */
  readonly failure: unknown
}

/**
 * Runs the seeds in `workers` processes. Calls `onProgress` with the results of each finished
 * batch.
 */
export async function runInWorkers(options: ScenarioPath & {
  readonly seeds: readonly number[]
  readonly workers: number
  readonly signal: AbortSignal
  readonly onProgress: (results: readonly SeedResult[]) => void
}): Promise<FinishedSeeds> {
  const { path, previousPath, database } = options
  const batches = splitIntoBatches(options.seeds, options.workers)
  const finished: FinishedSeeds['each'][] = batches.map(() => [])
  const onFailure = new AbortController()
  const signal = AbortSignal.any([options.signal, onFailure.signal])
  let next = 0
  const work = async (): Promise<void> => {
    const worker = new Worker()
    try {
      while (next < batches.length && !signal.aborted) {
        const batchIndex = next++
        const seeds = batches[batchIndex] ?? []
        const results = (await worker.run({ path, previousPath, database, seeds }, signal))?.results
        if (results === undefined) return
        finished[batchIndex] = results.map((result, index) => [seeds[index] ?? 0, result])
        options.onProgress(results)
      }
    } catch (error) {
      onFailure.abort(error)
    } finally {
      worker.end()
    }
  }
  await Promise.all(Array.from({ length: options.workers }, work))
  return { each: finished.flat(), failure: onFailure.signal.reason }
}

type DoneResponse = Extract<WorkerResponse, { readonly status: 'done' }>

/** Runs one request in a process that runs nothing else. */
export async function runInFreshProcess(request: WorkerRequest): Promise<DoneResponse> {
  const worker = new Worker()
  try {
    const done = await worker.run(request, new AbortController().signal)
    assert(done !== undefined, 'a request that is never aborted has a response')
    return done
  } finally {
    worker.end()
  }
}

/** Returns the results without their seeds. */
export function resultsOf({ each }: Pick<FinishedSeeds, 'each'>): readonly SeedResult[] {
  return each.map(([, result]) => result)
}

/** Splits the seeds into batches that are small enough to give every worker some. */
function splitIntoBatches(
  seeds: readonly number[],
  workers: number,
): readonly (readonly number[])[] {
  const seedsPerWorker = Math.floor(seeds.length / workers)
  const size = Math.min(BATCH_SIZE_MAX, Math.max(1, seedsPerWorker))
  return Array.from({ length: Math.ceil(seeds.length / size) }, (_, batchIndex) =>
    seeds.slice(batchIndex * size, (batchIndex + 1) * size),
  )
}

/** A worker process that is started on demand and replaced when it grows too large. */
class Worker {
  #process: ChildProcess | undefined
  /** The memory use after the first batch, which includes the databases. */
  #baselineBytes: number | undefined

  /** Returns the worker's response, or `undefined` if the signal aborted first. */
  async run(request: WorkerRequest, signal: AbortSignal): Promise<DoneResponse | undefined> {
    this.#process ??= fork(WORKER_FILE, { serialization: 'json', execArgv: workerFlags() })
    const response = await sendRequest(this.#process, request, signal)
    if (response === undefined) return undefined
    if (response.status === 'done') {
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
