/**
 * Derives a simulated server's parameters from the seed: connection limit, latencies, pipelining
 * and how often transactions interleave.
 *
 * On PGlite, a third of all seeds have one connection, like the embedded database of a small deployment. With
 * several connections, transactions overlap.
 */
import { randomFor } from '../kernel/prng.ts'

const SINGLE_CONNECTION_PROBABILITY = 0.33
const CONNECTION_RANGE = { min: 2, max: 8 }

const PIPELINING_PROBABILITY = 0.5

/**
 * The probability that a transaction that has written yields after a statement. It is low because a
 * replay costs milliseconds.
 */
const YIELD_PROBABILITY = 0.125

/**
 * The one-way latency ranges from a database on the same machine to one in another availability
 * zone.
 */
const LATENCY_US = { min: 100, max: 3_000 }

/** The commit latency ranges from a local SSD to network storage or a synchronous standby. */
const COMMIT_US = { min: 100, max: 10_000 }

/** Returns the connection limit of the named server. */
export function chooseConnectionsMax(seed: number, name: string, isExact = false): number {
  const { min, max } = CONNECTION_RANGE
  if (!isExact && randomFor(seed, `one connection ${name}`) < SINGLE_CONNECTION_PROBABILITY)
    return 1
  return min + Math.floor(randomFor(seed, `connections ${name}`) * (max - min + 1))
}

/**
 * Returns true if the server accepts several statements per round trip. PostgreSQL does, but an
 * embedded database may not.
 */
export function isPipelined(seed: number, name: string): boolean {
  return randomFor(seed, `pipelining ${name}`) < PIPELINING_PROBABILITY
}

/**
 * Returns the base one-way latency in microseconds. Each message takes between one and two times as
 * long.
 */
export function chooseLatencyUs(seed: number, name: string): number {
  const { min, max } = LATENCY_US
  return min * (max / min) ** randomFor(seed, `latency ${name}`)
}

/**
 * Returns how long the statement with this ordinal takes to become durable, in microseconds. It
 * applies only to commits that are not immediate (commits-can-overlap in `interleaver.ts`).
 */
export function chooseCommitUs(seed: number, name: string, ordinal: number): number {
  const { min, max } = COMMIT_US
  return min * (max / min) ** randomFor(seed, `commit ${name}`, ordinal)
}

/**
 * Returns true if a transaction that has written may be suspended after the statement with this
 * ordinal.
 */
export function shouldYield(seed: number, name: string, ordinal: number): boolean {
  return randomFor(seed, `preempts ${name}`, ordinal) < YIELD_PROBABILITY
}
