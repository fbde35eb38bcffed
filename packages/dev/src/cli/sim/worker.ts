/**
 * The entry point of a `holdfast sim` worker process, which runs the seeds that its parent sends
 * until it is disconnected.
 */
import { openPgliteMemory } from '../../pglite/index.ts'
import { type HoldfastError, isHoldfastError } from 'holdfast/internal'
import { onFatalStall, type SeedResult, sharedPackages, simulateEach } from '../../sim/index.ts'
import type { ScenarioPath } from './confirm.ts'
import { loadTarget } from './load-target.ts'
import { parseReplayArgument } from './replay.ts'

/** A request to a worker: the scenario, and either seeds or one argument of `holdfast replay`. */
export type WorkerRequest = ScenarioPath & ({ readonly seeds: readonly number[] } | { readonly token: string })

/** A worker's response to a request. */
export type WorkerResponse =
  | {
      readonly status: 'done'
      readonly results: readonly SeedResult[]
      /** The worker's memory use, including garbage and databases. */
      readonly memoryBytes: number
      readonly sharedPackages: readonly string[]
    }
  | { readonly status: 'failed'; readonly message: string }
  | { readonly status: 'stalled'; readonly message: string; readonly fix: string }

if (import.meta.main) {
  onFatalStall((error) => process.send?.(toStalledResponse(error)))
  process.on(
    'message',
    (request: WorkerRequest) => void run(request).then((response) => process.send?.(response)),
  )
  // Ctrl-C reaches the whole process group, but the parent decides when its workers stop.
  process.on('SIGINT', () => undefined)
  process.once('disconnect', () => process.exit())
}

async function run(request: WorkerRequest): Promise<WorkerResponse> {
  try {
    const { system, scenario } = await loadTarget(request.path, request.previousPath, request.database)
    const runOptions =
      'token' in request ? parseReplayArgument(request.token) : { seeds: request.seeds }
    const results = await simulateEach(system, {
      ...scenario,
      ...runOptions,
      postgres: openPgliteMemory,
    })
    const { heapUsed, external } = process.memoryUsage()
    return {
      status: 'done',
      results,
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
