/**
 * A scenario that leaks 150 MB per run and reports the ID of the process that ran it.
 */
import { pid } from 'node:process'
import type { Scenario } from 'holdfast-dev/sim'

const leaked: Uint8Array[] = []

export const scenario: Scenario = {
  programs: {},
  workload: async () => {
    leaked.push(new Uint8Array(150_000_000))
    throw new Error(`process ${pid}`)
  },
}
