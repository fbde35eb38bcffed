/** A closed loop of calls: each caller sends its next request when the previous one completes. */
import { setImmediate as nextTick } from 'node:timers/promises'
import type { Sample } from './benchmark.ts'
import { quantile } from './statistics.ts'
import { cpuUs } from './usage.ts'

/** Makes calls until `isDone`, and returns their rate, their latency and the CPU time of this process. */
export async function runCallers(
  call: () => Promise<unknown>,
  callers: number,
  isDone: (started: number) => boolean,
): Promise<Sample> {
  const latenciesUs: number[] = []
  let started = 0
  let failed = 0
  const beforeUs = cpuUs()
  const startMs = performance.now()
  const runCaller = async (): Promise<number> => {
    do {
      started += 1
      const sentMs = performance.now()
      try {
        await call()
        latenciesUs.push((performance.now() - sentMs) * 1_000)
      } catch {
        failed += 1
        // A call can be rejected without any I/O. Yield, so that this loop does not block the event loop.
        await nextTick()
      }
    } while (!isDone(started))
    return (latenciesUs.length * 1_000) / (performance.now() - startMs)
  }
  const rates = await Promise.all(Array.from({ length: callers }, runCaller))
  return {
    cpuUs: cpuUs() - beforeUs,
    succeeded: latenciesUs.length,
    failed,
    // Nagle's algorithm delays the last calls of some peers by 40 ms. That tail would distort a short sample.
    rate: Math.max(...rates),
    p50Us: quantile(latenciesUs, 0.5),
    p99Us: quantile(latenciesUs, 0.99),
  }
}
