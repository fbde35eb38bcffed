/**
 * The `slow-statement` fault, which models a busy disk, a cold page or a slow log write.
 */
import { randomFor } from '../kernel/prng.ts'
import type { Faults } from '../kernel/faults/fault.ts'

/** The range of the delay, in milliseconds. The distribution is log-uniform. */
const DELAY_MS = { min: 20, max: 2_000 }

/** No other fault can separate a statement from the one that it was sent with, such as its BEGIN. */
const PIPELINED_WEIGHT = 5

/** Returns the extra latency of a database's nth statement, in microseconds. It is usually 0. */
export function chooseStatementDelayUs(
  seed: number,
  faults: Faults,
  database: string,
  { ordinal, isPipelined = false }: { readonly ordinal: number; readonly isPipelined?: boolean },
): number {
  if (!faults.maybeInject('slow-statement', database, ordinal, isPipelined ? PIPELINED_WEIGHT : 1))
    return 0
  const { min, max } = DELAY_MS
  const ms = min * (max / min) ** randomFor(seed, `slowdown ${database}`, ordinal)
  return 1_000 * faults.scaleDuration(`slow-statement:${database}#${ordinal}`, ms)
}
