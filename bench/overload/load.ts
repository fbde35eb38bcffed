/**
 * The workload and the load generator of the `overload` benchmark.
 *
 * The generator is an open loop: requests arrive whether or not earlier ones have completed. A closed loop would slow
 * down with the service and hide its collapse.
 */
import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises'
import { type CallTiming, DEADLINE_MS, type Goodput, measureGoodput } from './goodput.ts'

/** How long the service works on one request. */
export const WORK_MS = 10

/** Requests per second of a service that waits for one of two database connections. */
export const IO_BOUND_CAPACITY = 200

/** Requests per second of a service that blocks the event loop for each request. */
export const CPU_BOUND_CAPACITY = 100

const CALIBRATION_MS = 150

/** Returns how many requests a service with this capacity handles concurrently. */
export function concurrencyFor(capacity: number): number {
  return (capacity * WORK_MS) / 1_000
}

/** Returns whether the service with this capacity computes instead of waiting. */
export function isCpuBound(capacity: number): boolean {
  return capacity === CPU_BOUND_CAPACITY
}

/** Blocks the event loop for the duration of one request. */
export function compute(): void {
  const endMs = performance.now() + WORK_MS
  while (performance.now() < endMs);
}

/** Measures how many requests per second the nominal capacity really allows in this process. */
export async function measureCapacity(capacity: number): Promise<number> {
  const startMs = performance.now()
  let completed = 0
  const work = async (): Promise<void> => {
    while (performance.now() < startMs + CALIBRATION_MS) {
      await (isCpuBound(capacity) ? nextTick(compute()) : sleep(WORK_MS))
      completed += 1
    }
  }
  await Promise.all(Array.from({ length: concurrencyFor(capacity) }, work))
  return (completed * 1_000) / (performance.now() - startMs)
}

/** The result of one load. */
export interface LoadResult extends Goodput {
  readonly calls: number
  /** The longest delay of the generator itself. A large value means that the machine was too busy to measure. */
  readonly lagMs: number
}

/** Returns exponentially distributed intervals with a mean of 1. Every subject gets the same sequence. */
function poissonIntervals(): () => number {
  let state = 1
  return () => {
    // The Park-Miller generator yields integers from 1 to 2^31 - 2.
    state = (state * 48_271) % 2_147_483_647
    return -Math.log(state / 2_147_483_647)
  }
}

/** Makes `rate` calls per second and measures the goodput after the ramp-up. Latency counts from the scheduled time. */
export async function generateLoad(
  rate: number,
  { rampUpMs, measuredMs }: { readonly rampUpMs: number; readonly measuredMs: number },
  call: () => Promise<unknown>,
): Promise<LoadResult> {
  const startMs = performance.now()
  const endMs = startMs + rampUpMs + measuredMs
  const nextInterval = poissonIntervals()
  const calls: CallTiming[] = []
  const send = async (dueMs: number): Promise<void> => {
    const timing = { dueMs, completedMs: Infinity }
    calls.push(timing)
    const [{ status }] = await Promise.allSettled([call()])
    if (status === 'fulfilled') timing.completedMs = performance.now()
  }
  let dueMs = startMs
  let lagMs = 0
  while (performance.now() < endMs) {
    lagMs = Math.max(lagMs, performance.now() - dueMs)
    while (dueMs <= Math.min(performance.now(), endMs)) {
      void send(dueMs)
      dueMs += (nextInterval() * 1_000) / rate
    }
    // Busy waiting would be more precise, but would take a core away from the subject.
    await sleep(1)
  }
  await sleep(DEADLINE_MS)
  const interval = { fromMs: startMs + rampUpMs, untilMs: endMs }
  return { ...measureGoodput(calls, interval), calls: calls.length, lagMs }
}
