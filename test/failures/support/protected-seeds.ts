/** Chooses the seeds on which a system must withstand the faults that damage its unprotected variant. */
import { byLevel } from '../../support/level.ts'

/** A push runs three seeds, including the one on which the unprotected variant fails. */
export function protectedSeeds(failingSeed: number, countWithFull: number): readonly number[] {
  const first = Array.from({ length: countWithFull }, (_, index) => index + 1)
  const all = [...new Set([failingSeed, ...first])]
  return byLevel({ push: all.slice(0, 3), full: all })
}
