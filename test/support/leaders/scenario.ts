/** The simulation scenario for the system in `system.ts`. */
import assert from 'node:assert/strict'
import type { SimulateOptions } from 'holdfast-dev/sim'
import { LINES } from './system.ts'

const ALL_LINES = Array.from({ length: LINES }, (_, index) => ({ n: index + 1 }))

/** Lets the leader work under faults, and checks that each of its effects happened once. */
export const importScenario: Omit<SimulateOptions, 'seeds'> = {
  workload: () => new Promise((resolve) => void setTimeout(resolve, 3_000)),
  allow: { emptyWorkload: true },
  eventually: {
    'the last line is imported': async ({ sql }) =>
      (await sql('ledger')`select 1 from line where n = ${LINES}`).length > 0,
  },
  finally: {
    'each line is imported, announced and paid once': async ({ sql }) => {
      assert.deepEqual([...(await sql('ledger')`select n from line order by place`)], ALL_LINES)
      assert.deepEqual([...(await sql('bank')`select n from booked order by n`)], ALL_LINES)
      assert.deepEqual([...(await sql('bank')`select n from payout order by n`)], ALL_LINES)
    },
    'the bank accepts no report from a replaced leader': async ({ sql }) =>
      (
        await sql(
          'bank',
        )`select 1 from report a, report b where a.place < b.place and a.token > b.token`
      ).length === 0,
  },
}
