/** The load that `events` and `jobs` share. */
import { randomUUID } from 'node:crypto'
import type { Sample } from '../method/benchmark.ts'
import { cpuUs } from '../method/usage.ts'
import type { EventCounter } from './counter.ts'
import { type Pipeline, PRODUCERS } from './pipeline.ts'

/** Sends as fast as possible for `ms`, then waits until every order is consumed. */
export async function sendBurst(
  pipeline: Pipeline,
  consumed: EventCounter,
  ms: number,
): Promise<Sample> {
  const [before, beforeUs, startMs] = [consumed.count, cpuUs(), performance.now()]
  let sent = 0
  const produce = async (): Promise<void> => {
    do {
      sent += 1
      await pipeline.send(randomUUID())
    } while (performance.now() < startMs + ms)
  }
  await Promise.all(Array.from({ length: PRODUCERS }, produce))
  await consumed.waitFor(before + sent)
  const seconds = (performance.now() - startMs) / 1_000
  return { rate: sent / seconds, count: sent, cpuUs: cpuUs() - beforeUs }
}
