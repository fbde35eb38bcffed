/**
 * Durations, deadlines and the hybrid logical clock.
 */
export { Deadline } from './deadline.ts'
export { type Duration, durationMs } from './duration.ts'
export { hybridOf, readStamp, stampedUuid, writeStamp } from './hlc.ts'
