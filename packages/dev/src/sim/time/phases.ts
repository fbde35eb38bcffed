/**
 * How long the phases of a world last, in simulated time: boot, storm, calm and stop.
 *
 * Most worlds end as soon as they can, so that a hunt sees many. Some go on for a while, since some harm is done only
 * by what comes later: a fault that strikes what the load left behind, a job that is done anew because nobody knows
 * that it was done.
 */
import type { Duration } from 'holdfast/internal'
import { chance } from '../prng.ts'

/** How long the services have to start where nothing is in their way. */
export const BOOT_MS_MAX = 60_000

/** How long services have to stop: longer than the longest deadline that they accept. */
export const STOP_MS_MAX = 90_000

/** How long it storms at most, and then is calm: longer than any lease, deadline and backoff together. */
export const DEFAULT: Readonly<Record<'duration' | 'calm', Duration>> = {
  duration: '60s',
  calm: '600s',
}

/** For how long faults may strike after the load, in ms. */
const AFTER_LOAD_MS = 5_000
const SHARE_OF_STORMS = 0.125

/** Longer than the wait after which people take up work that somebody has left lying, in ms. */
const LEFT_ALONE_MS = 120_000
const SHARE_OF_LEFT_ALONE = 0.125

/** How much longer it storms than the load lasts, in ms. A fault that is planned may be meant for that time. */
export function stormsOnMs(seed: number, isPlanned: boolean): number {
  return isPlanned || chance(seed, 'storms on') < SHARE_OF_STORMS ? AFTER_LOAD_MS : 0
}

/** How long a healed world is left alone before anybody asks whether all has ended well, in ms. */
export function leftAloneMs(seed: number): number {
  return chance(seed, 'left alone') < SHARE_OF_LEFT_ALONE ? LEFT_ALONE_MS : 0
}
