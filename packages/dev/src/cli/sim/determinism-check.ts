/**
 * Implements `holdfast sim --check-determinism`, which runs one seed repeatedly in several
 * processes and compares the traces.
 */
import type { SeedResult } from '../../sim/index.ts'
import { paint, print, printJson, reportFailure } from 'holdfast/internal'
import { runInterruptibly } from './interruptible.ts'
import { estimateRemaining } from './progress.ts'
import type { Search } from './search.ts'
import { Workers } from './workers.ts'

/** Several processes are needed to detect state that one process carries over between runs. */
const PROCESSES_MIN = 3

/** Runs one seed `count` times, and exits with 1 if any two traces differ. */
export async function checkDeterminism(
  options: Search & {
    readonly seed: number
    readonly count: number
    readonly asJson: boolean
  },
): Promise<void> {
  const { seed, count, asJson, progress } = options
  const workers = Math.min(count, Math.max(PROCESSES_MIN, options.workers))
  const seeds = Array.from({ length: count }, () => seed)
  const onResult = progress.countSeeds(estimateRemaining(count))
  using processes = new Workers(options, workers)
  const finished = await runInterruptibly(async ({ signal }) =>
    processes.run(seeds, { signal, keepGoing: true, onResult }),
  )
  progress.end()
  if (finished.failure !== undefined) return reportFailure(finished.failure, asJson)
  const results = [...finished.results.values()]
  const { traceHash, same } = mostCommonTrace(results)
  if (same < results.length || results.length === 0) process.exitCode = 1
  if (asJson) return printJson({ seed, runs: results.length, same, traceHash, processes: workers })
  const summary = `${same} of ${results.length} runs of seed ${seed} in ${workers} processes`
  print(`${summary} produced trace ${traceHash}`)
  print(
    same === results.length
      ? paint('green', 'deterministic: all traces are identical')
      : paint('red', 'not deterministic: the traces differ'),
  )
}

/** Returns the most common trace hash and the number of runs that produced it. */
function mostCommonTrace(results: readonly SeedResult[]): {
  readonly traceHash: string
  readonly same: number
} {
  const byHash = Map.groupBy(results, ({ hash }) => hash)
  const [most] = [...byHash].toSorted(([, one], [, other]) => other.length - one.length)
  return { traceHash: most?.[0] ?? 'none', same: most?.[1].length ?? 0 }
}
