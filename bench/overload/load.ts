/**
 * The numbers of the overload bench, and its open loop.
 *
 * Open, because users do not wait for each other: who comes, comes, whether the last one was answered or
 * not. A closed loop would slow down with the service and hide the collapse.
 */
import { setTimeout as pause, setImmediate as turn } from 'node:timers/promises'
import { type Arrival, DEADLINE_MS, type Goodput, goodputOf } from './goodput.ts'

/**
 * What the service can do, in calls each second: two or eight at once wait for a database; one at once
 * computes, and nobody else is served meanwhile.
 */
export const CAPACITIES = [200, 800, 100] as const

/** How long the service works for one call. */
export const WORK_MS = 10

/** How many calls a service of this capacity works for at once. */
export function atOnceOf(capacity: number): number {
  return (capacity * WORK_MS) / 1_000
}

/** True if the work of a service of this capacity is the processor's own. */
export function computes(capacity: number): boolean {
  return atOnceOf(capacity) === 1
}

/** The work of a service that computes. */
export function compute(): void {
  const endMs = performance.now() + WORK_MS
  while (performance.now() < endMs);
}

/** What so many places do now, each second, if nothing keeps them from working. */
export async function possible(capacity: number, forMs: number): Promise<number> {
  const startedMs = performance.now()
  const endMs = startedMs + forMs
  let done = 0
  const place = async (): Promise<void> => {
    while (performance.now() < endMs) {
      // oxlint-disable-next-line no-await-in-loop -- one place works for one call at a time.
      if (computes(capacity)) await turn(compute())
      // oxlint-disable-next-line no-await-in-loop -- as above.
      else await pause(WORK_MS)
      done += 1
    }
  }
  await Promise.all(Array.from({ length: atOnceOf(capacity) }, place))
  return (done * 1_000) / (performance.now() - startedMs)
}

/** What is counted of a load. */
export interface Window {
  /** A queue that has not found its length yet is not counted. */
  readonly settleMs: number
  readonly countedMs: number
}

/** What came of one load. */
export interface Offered extends Goodput {
  readonly arrivals: number
  /** By how much the generator was late at worst, in ms: one that is itself overloaded proves nothing. */
  readonly lagMs: number
}

/** Random gaps between arrivals, in shares of the mean; the same ones for everybody who is measured. */
function gaps(): () => number {
  let state = 1
  return () => {
    // Park and Miller's generator: a whole number below 2^31, never 0.
    state = (state * 48_271) % 2_147_483_647
    return -Math.log(state / 2_147_483_647)
  }
}

/**
 * Offers `rate` calls a second at random moments, and counts those that are answered in time. Between two
 * looks at the clock it sleeps: a generator that waits by computing takes half of two processors from those
 * whom it measures. Who is due meanwhile comes a moment later, and his time counts from when he was due.
 */
export async function offer(
  rate: number,
  { settleMs, countedMs }: Window,
  call: () => Promise<unknown>,
): Promise<Offered> {
  const startedMs = performance.now()
  const endMs = startedMs + settleMs + countedMs
  const gap = gaps()
  let dueMs = startedMs
  const arrivals: Arrival[] = []
  let lagMs = 0
  const arrive = async (atMs: number): Promise<void> => {
    const arrival = { dueMs: atMs, answeredMs: Infinity }
    arrivals.push(arrival)
    const [{ status }] = await Promise.allSettled([call()])
    if (status === 'fulfilled') arrival.answeredMs = performance.now()
  }
  while (performance.now() < endMs) {
    lagMs = Math.max(lagMs, performance.now() - dueMs)
    // Whoever needs longer for a call than passes until the next one would never be done: nobody comes after the end.
    for (; dueMs <= Math.min(performance.now(), endMs); dueMs += (gap() * 1_000) / rate)
      void arrive(dueMs)
    // oxlint-disable-next-line no-await-in-loop -- time passes here.
    await pause(1)
  }
  await pause(DEADLINE_MS)
  const counted = { fromMs: startedMs + settleMs, untilMs: endMs }
  return { ...goodputOf(arrivals, counted), arrivals: arrivals.length, lagMs }
}
