/**
 * One of the processes of `holdfast sim`: runs the seeds it is given, until it is told no more.
 */
import { openPgliteMemory } from '../../pglite/index.ts'
import { type HoldfastError, isHoldfastError } from 'holdfast/internal'
import { onFatalStall, type SeedResult, sharedPackages, simulateEach } from '../../sim/index.ts'
import { loadSubject } from './load-target.ts'
import { whatToRun } from './replay.ts'

/** A request to a worker: the scenario, and either seeds or one argument of `holdfast replay`. */
export type Order = {
  readonly path: string
  /** Where an older version of it lies, which takes part. */
  readonly olderPath?: string | undefined
} & ({ readonly seeds: readonly number[] } | { readonly token: string })

/** What it answers. */
export type Report =
  | {
      readonly is: 'done'
      readonly results: readonly SeedResult[]
      /** What its memory holds, garbage and databases included. */
      readonly heldBytes: number
      readonly sharedPackages: readonly string[]
    }
  | { readonly is: 'failed'; readonly why: string }
  | { readonly is: 'stalled'; readonly why: string; readonly fix: string }

if (import.meta.main) {
  onFatalStall((error) => process.send?.(stalled(error)))
  process.on('message', (order: Order) => void run(order).then((report) => process.send?.(report)))
  // Ctrl-C reaches the whole group of processes; the parent decides what becomes of its workers.
  process.on('SIGINT', () => undefined)
  process.once('disconnect', () => process.exit())
}

async function run(order: Order): Promise<Report> {
  try {
    const { system, scenario } = await loadSubject(order.path, order.olderPath)
    const what = 'token' in order ? whatToRun(order.token) : { seeds: order.seeds }
    const results = await simulateEach(system, { ...scenario, ...what, postgres: openPgliteMemory })
    const { heapUsed, external } = process.memoryUsage()
    return { is: 'done', results, heldBytes: heapUsed + external, sharedPackages: sharedPackages() }
  } catch (error) {
    if (isHoldfastError(error) && error.code === 'HF_SIM_STALLED') return stalled(error)
    return { is: 'failed', why: error instanceof Error ? error.message : String(error) }
  }
}

function stalled({ detail, fix }: HoldfastError): Report {
  return { is: 'stalled', why: detail, fix }
}
