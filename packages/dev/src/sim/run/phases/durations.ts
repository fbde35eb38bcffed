/**
 * The durations of a run's phases in virtual time: startup, faults, recovery and shutdown.
 *
 * Most runs end as early as possible, so that fuzzing covers many seeds. Some continue for longer,
 * because certain bugs appear only later: a fault may hit background work that the workload left
 * behind, or a job may run again because its completion was not recorded.
 */
import type { Duration } from 'holdfast/internal'
import { randomFor } from '../../kernel/prng.ts'

/** The time that services have to start when no faults are injected. */
export const BOOT_MS_MAX = 60_000

/** The time that services have to stop. It exceeds the longest deadline that they accept. */
export const STOP_MS_MAX = 90_000

/**
 * The default limits of the fault and recovery phases. Recovery may take longer than any lease,
 * deadline and backoff combined.
 */
export const DEFAULT_DURATIONS: Readonly<Record<'faultDuration' | 'recoveryTimeout', Duration>> = {
  faultDuration: '60s',
  recoveryTimeout: '600s',
}

/** How long the default fault phase continues once the workload only waits for long timers. */
export const FAULTS_WHILE_ASLEEP_MS = 10_000

/** How long a fault window stays open after the timer that ended a skip is due. */
export const FAULTS_AFTER_TIMER_MS = 5_000

/** The number of skips that are always followed by a fault window. */
const FAULT_WINDOWS_MIN = 3

/**
 * Returns true if faults are injected after the nth skip, counting from 1. They become rarer, so
 * that a run with many timers still makes progress and has few faults to shrink.
 */
export function hasFaultWindow(seed: number, nth: number, hasPlan: boolean): boolean {
  return hasPlan || randomFor(seed, 'fault window', nth) < FAULT_WINDOWS_MIN / nth
}

/** How long an extended fault phase continues after the workload ends. */
const FAULT_EXTENSION_MS = 5_000
const FAULT_EXTENSION_PROBABILITY = 0.125

/**
 * The length of an idle period. It exceeds the typical timeout after which applications retry
 * abandoned work.
 */
const IDLE_PERIOD_MS = 120_000
const IDLE_PERIOD_PROBABILITY = 0.125

/**
 * Returns how long the fault phase continues after the workload. It always continues if there is a
 * fault plan, which may target that period.
 */
export function chooseFaultExtensionMs(seed: number, hasPlan: boolean): number {
  return hasPlan || randomFor(seed, 'continuous faults') < FAULT_EXTENSION_PROBABILITY
    ? FAULT_EXTENSION_MS
    : 0
}

/** Returns how long the system runs idle after faults end and before the final checks. */
export function chooseIdlePeriodMs(seed: number): number {
  return randomFor(seed, 'spared') < IDLE_PERIOD_PROBABILITY ? IDLE_PERIOD_MS : 0
}
