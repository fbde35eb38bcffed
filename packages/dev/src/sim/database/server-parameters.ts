/**
 * How many connections a simulated server has, how far away it is, whether it takes much at once, and how
 * often its transactions meet.
 *
 * One connection, in a third of the seeds, is the embedded database of a small deployment; with several,
 * transactions overlap.
 */
import { chance } from '../prng.ts'

const SHARE_OF_ONE = 0.33
const SEVERAL = { min: 2, max: 8 }

const SHARE_OF_PIPELINED = 0.5

/** After each of its statements; to put back a transaction that has written costs some ms. */
const SHARE_OF_GENEROUS = 0.125

/** From a database on the same machine to one in another zone. */
const HALF_TRIP_US = { min: 100, max: 3_000 }

/** From a disk of flash to one over a network, or a standby that has to have it too. */
const COMMIT_US = { min: 100, max: 10_000 }

/** The connections of the server with this name, as the seed has it. */
export function connectionsMax(seed: number, name: string): number {
  const { min, max } = SEVERAL
  if (chance(seed, `one connection ${name}`) < SHARE_OF_ONE) return 1
  return min + Math.floor(chance(seed, `connections ${name}`) * (max - min + 1))
}

/** True if it takes several statements in one trip, as PostgreSQL does and an embedded one need not. */
export function isPipelined(seed: number, name: string): boolean {
  return chance(seed, `how much at once ${name}`) < SHARE_OF_PIPELINED
}

/** What a statement's way to the server takes, and that of its answer: so long, and up to twice it, in µs. */
export function halfTripUs(seed: number, name: string): number {
  const { min, max } = HALF_TRIP_US
  return min * (max / min) ** chance(seed, `how far ${name}`)
}

/** What the server's nth statement takes to get to the disk, if it is a commit that takes time, in µs. */
export function commitUs(seed: number, name: string, ordinal: number): number {
  const { min, max } = COMMIT_US
  return min * (max / min) ** chance(seed, `commit ${name}`, ordinal)
}

/** True if a transaction that has written makes room for others now; `ordinal` is that of its last statement. */
export function makesRoom(seed: number, name: string, ordinal: number): boolean {
  return chance(seed, `makes room ${name}`, ordinal) < SHARE_OF_GENEROUS
}
