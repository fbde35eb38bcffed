/**
 * Parses the argument of `holdfast replay`, which also names the runs of a worker.
 */
import { parseReproToken } from '../../sim/index.ts'
import { parseInteger } from '../parse-integer.ts'

/** Converts a seed or a repro token to simulation options. */
export function parseReplayArgument(seedOrToken: string): {
  readonly seeds: readonly number[]
  readonly onlyFaults?: readonly string[]
  readonly plan?: readonly string[]
  readonly onlyClients?: readonly number[]
  readonly operationsMax?: number
  readonly database?: 'pglite' | 'postgres'
} {
  const repro = parseReproToken(seedOrToken)
  if (repro === undefined) {
    const [, digits = seedOrToken, engine] = /^(\d+)(?:\.(pg|pglite))?$/.exec(seedOrToken) ?? []
    return {
      seeds: [parseInteger('SEED', digits, 2 ** 32)],
      ...(engine && { database: engine === 'pg' ? 'postgres' : 'pglite' }),
    }
  }
  const { seed, onlyFaults, plan, onlyClients, operationsMax, database } = repro
  return {
    seeds: [seed],
    onlyFaults,
    database,
    ...(plan === undefined ? {} : { plan }),
    ...(onlyClients === undefined ? {} : { onlyClients }),
    ...(operationsMax === undefined ? {} : { operationsMax }),
  }
}
