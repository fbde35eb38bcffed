/**
 * Seeds over processes: each worker gets a few at a time, and the results come back in their order.
 *
 * Invariants:
 *   R1. The result does not depend on how many workers there are, nor on which of them was faster.
 *   R2. A worker is replaced once it has grown by `GROWTH_BYTES_MAX`: what user code leaves in memory never
 *       grows for long. Not earlier, because a new one is slow for its first hundred seeds.
 *   R3. When `signal` aborts, or a worker stalls or dies, the others stop, and what is finished is the result.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { assert, HoldfastError } from 'holdfast/internal'
import type { SeedResult } from '../../sim/index.ts'
import type { Order, Report } from './worker.ts'

/** Seeds that a worker gets at a time, at most: some seconds of work. */
const SEEDS_AT_ONCE_MAX = 5

/** Several times what is only garbage between two orders. */
const GROWTH_BYTES_MAX = 512 * 1024 * 1024

const WORKER_FILE = fileURLToPath(
  new URL(`./worker.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url),
)

/** What came of the seeds. */
export interface Finished {
  /** In the order of the seeds, of which one may have run several times. */
  readonly each: readonly (readonly [seed: number, result: SeedResult])[]
  /** What a worker ended with, if that is why some are missing. */
  readonly failure: unknown
}

/** Runs the seeds in so many processes. `onProgress` hears how many are done, and of their violations. */
export async function inWorkers(options: {
  readonly path: string
  readonly olderPath?: string | undefined
  readonly seeds: readonly number[]
  readonly workers: number
  readonly signal: AbortSignal
  readonly onProgress: (results: readonly SeedResult[]) => void
}): Promise<Finished> {
  const { path, olderPath } = options
  const parts = partsOf(options.seeds, options.workers)
  const finished: Finished['each'][] = parts.map(() => [])
  const broken = new AbortController()
  const signal = AbortSignal.any([options.signal, broken.signal])
  let next = 0
  const work = async (): Promise<void> => {
    const worker = new Worker()
    try {
      while (next < parts.length && !signal.aborted) {
        const part = next++
        const seeds = parts[part] ?? []
        // oxlint-disable-next-line no-await-in-loop -- a worker does one part after another.
        const results = (await worker.run({ path, olderPath, seeds }, signal))?.results
        if (results === undefined) return
        finished[part] = results.map((result, index) => [seeds[index] ?? 0, result])
        options.onProgress(results)
      }
    } catch (error) {
      broken.abort(error)
    } finally {
      worker.end()
    }
  }
  await Promise.all(Array.from({ length: options.workers }, work))
  return { each: finished.flat(), failure: broken.signal.reason }
}

type Done = Extract<Report, { readonly is: 'done' }>

/** Runs one order in a process that runs nothing else. */
export async function inFreshProcess(order: Order): Promise<Done> {
  const worker = new Worker()
  try {
    const done = await worker.run(order, new AbortController().signal)
    assert(done !== undefined, 'an order that is never aborted has a result')
    return done
  } finally {
    worker.end()
  }
}

/** The results alone. */
export function resultsOf({ each }: Pick<Finished, 'each'>): readonly SeedResult[] {
  return each.map(([, result]) => result)
}

/** Parts for all workers: a few seeds are not the work of one. */
function partsOf(seeds: readonly number[], workers: number): readonly (readonly number[])[] {
  const share = Math.floor(seeds.length / workers)
  const size = Math.min(SEEDS_AT_ONCE_MAX, Math.max(1, share))
  return Array.from({ length: Math.ceil(seeds.length / size) }, (_, part) =>
    seeds.slice(part * size, (part + 1) * size),
  )
}

/** One process at a time. */
class Worker {
  #process: ChildProcess | undefined
  /** What it held after its first seeds, with its databases. */
  #bytesAtFirst: number | undefined

  /** The results; `undefined` if the signal aborted first. */
  async run(order: Order, signal: AbortSignal): Promise<Done | undefined> {
    this.#process ??= fork(WORKER_FILE, { serialization: 'json', execArgv: ownFlags() })
    const report = await answerOf(this.#process, order, signal)
    if (report === undefined) return undefined
    if (report.is === 'done') {
      this.#bytesAtFirst ??= report.heldBytes
      if (report.heldBytes - this.#bytesAtFirst > GROWTH_BYTES_MAX) this.end()
      return report
    }
    if (report.is === 'stalled')
      throw new HoldfastError('HF_SIM_STALLED', { detail: report.why, fix: report.fix })
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `a simulation worker failed: ${report.why}`,
      fix: 'Run it with --workers 1 to see the whole error.',
    })
  }

  end(): void {
    // User code may handle SIGTERM, and a worker has nothing to clean up.
    this.#process?.kill('SIGKILL')
    this.#process = undefined
    this.#bytesAtFirst = undefined
  }
}

async function answerOf(
  worker: ChildProcess,
  order: Order,
  signal: AbortSignal,
): Promise<Report | undefined> {
  const { promise, resolve } = Promise.withResolvers<Report | undefined>()
  const onMessage = (report: Report): void => resolve(report)
  const onExit = (code: number | null, by: string | null): void =>
    resolve({ is: 'failed', why: `it ended with ${code ?? by ?? 'nothing'}` })
  const onAbort = (): void => resolve(undefined)
  worker.on('message', onMessage).once('exit', onExit)
  signal.addEventListener('abort', onAbort)
  try {
    worker.send(order)
    return await promise
  } finally {
    worker.off('message', onMessage).off('exit', onExit)
    signal.removeEventListener('abort', onAbort)
  }
}

/** This process's flags, without those of a test run: a worker of a test is not a test. */
function ownFlags(): string[] {
  return process.execArgv.filter((flag) => !flag.startsWith('--test'))
}
