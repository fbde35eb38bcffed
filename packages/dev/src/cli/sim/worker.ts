/**
 * The entry point of a `holdfast sim` worker process, which runs what its parent sends
 * until it is disconnected.
 */
import { openPgliteMemory } from '../../pglite/index.ts'
import { type HoldfastError, isHoldfastError } from 'holdfast/internal'
import {
  createSweeper,
  type Sweeper,
  onFatalStall,
  type SeedResult,
  sharedPackages,
  simulateEach,
  blockRealDatabases,
} from '../../sim/index.ts'
import { useCache } from './cache.ts'
import { loadTarget, type ScenarioPath } from './load-target.ts'
import { parseReplayArgument } from './replay-argument.ts'

/** A seed, or any other argument of `holdfast replay`. */
export type RunName = number | string

/** A request to a worker. */
export interface WorkerRequest extends ScenarioPath {
  readonly run?: RunName
  /** A call of the worker's sweeper, in place of a run. */
  readonly sweep?: { readonly method: keyof Sweeper; readonly args: readonly unknown[] }
}

/** A worker's response to a request. */
export type WorkerResponse =
  | {
      readonly status: 'done'
      readonly result: SeedResult | undefined
      /** What the sweeper has returned. */
      readonly swept?: unknown
      /** The worker's memory use, including garbage and databases. */
      readonly memoryBytes: number
      readonly sharedPackages: readonly string[]
    }
  | { readonly status: 'failed'; readonly message: string }
  | { readonly status: 'stalled'; readonly message: string; readonly fix: string }

if (import.meta.main) {
  blockRealDatabases()
  onFatalStall((error) => process.send?.(toStalledResponse(error)))
  process.on(
    'message',
    (request: WorkerRequest) => void respond(request).then((response) => process.send?.(response)),
  )
  // Ctrl-C reaches the whole process group, but the parent decides when its workers stop.
  process.on('SIGINT', () => undefined)
  process.once('disconnect', () => process.exit())
}

/** Does what a worker does. */
export async function runInThisProcess(
  request: WorkerRequest,
  signal?: AbortSignal,
): Promise<SeedResult | undefined> {
  const { system, scenario } = await loadTarget(request.path, request)
  const options = { ...scenario, postgres: openPgliteMemory, signal }
  const [result] = await simulateEach(system, {
    ...options,
    ...parseReplayArgument(String(request.run)),
  })
  return result
}

/** It keeps the undisturbed runs from one request to the next. */
let sweeper: Sweeper | undefined

async function callSweeper(
  source: ScenarioPath,
  { method, args }: NonNullable<WorkerRequest['sweep']>,
): Promise<unknown> {
  if (sweeper === undefined) {
    const { system, scenario } = await loadTarget(source.path, source)
    sweeper = createSweeper(system, { ...scenario, postgres: openPgliteMemory })
  }
  return Reflect.apply(sweeper[method], sweeper, args)
}

async function respond(request: WorkerRequest): Promise<WorkerResponse> {
  try {
    await useCache()
    const swept = request.sweep && (await callSweeper(request, request.sweep))
    const result = request.sweep ? undefined : await runInThisProcess(request)
    const { heapUsed, external } = process.memoryUsage()
    return {
      status: 'done',
      result,
      swept,
      memoryBytes: heapUsed + external,
      sharedPackages: sharedPackages(),
    }
  } catch (error) {
    if (isHoldfastError(error) && error.code === 'HF_SIM_STALLED') return toStalledResponse(error)
    return { status: 'failed', message: error instanceof Error ? error.message : String(error) }
  }
}

function toStalledResponse({ detail, fix }: HoldfastError): WorkerResponse {
  return { status: 'stalled', message: detail, fix }
}
