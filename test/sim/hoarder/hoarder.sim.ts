/**
 * A scenario that keeps 150 MB of each run, and says in which process it ran.
 */
import { pid } from 'node:process'
import type { Scenario } from 'holdfast-dev/sim'

const kept: Uint8Array[] = []

export const scenario: Scenario = {
  programs: {},
  workload: async () => {
    kept.push(new Uint8Array(150_000_000))
    throw new Error(`process ${pid}`)
  },
}
