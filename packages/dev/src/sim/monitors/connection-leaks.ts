/**
 * A program gives back the connections that it borrows from its pool.
 *
 * Intuition: whoever forgets it on one path, mostly that of an error, notices nothing until the pool is empty, which
 * takes days; a run is over before. But in a calm world nobody has a use for what he took while he was asked.
 *
 * Invariants:
 *   B1. What a program took before anybody asked it for anything is its own business, and so is a single connection:
 *       that of a leader, or one that is made at its first use and serves all.
 */
import type { DatabaseServer } from '../database/server.ts'
import type { Process } from '../process/process.ts'
import type { Breach } from './observed-message.ts'

/** Connections that are kept on purpose. */
const KEPT_MAX = 1

/** What a program takes so soon after its start, it takes for itself, in µs. */
const STARTING_US = 2_000_000

/** Who polls uses his connections more often than this, in ms. */
const UNUSED_MS = 15_000

/** Tells of a process that keeps what it took after `sinceUs` and has no use for. `wait` lets the world go on. */
export async function keptForGood(
  processes: readonly Process[],
  servers: ReadonlyMap<string, DatabaseServer>,
  { sinceUs, wait }: { readonly sinceUs: number; readonly wait: (ms: number) => Promise<void> },
): Promise<Breach | undefined> {
  const kept = (process: Process, unusedMs: number): number => {
    const { alive } = process
    if (alive === undefined) return 0
    const bounds = { sinceUs: Math.max(sinceUs, alive.beganUs + STARTING_US), unusedMs }
    const counts = [...servers.values()].map((each) => each.keptBy(alive, bounds))
    return counts.reduce((sum, each) => sum + each, 0)
  }
  if (!processes.some((each) => kept(each, 0) > KEPT_MAX)) return undefined
  await wait(UNUSED_MS)
  const guilty = processes.find((each) => kept(each, UNUSED_MS) > KEPT_MAX)
  if (guilty === undefined) return undefined
  return {
    edge: guilty.service,
    sentence: 'a service gives back the connections that it borrows',
    detail: `${guilty.name} keeps ${kept(guilty, UNUSED_MS)} connections that it took while it was asked, and does not use them`,
  }
}
