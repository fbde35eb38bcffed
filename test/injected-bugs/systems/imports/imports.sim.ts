/**
 * Two instances import four files.
 */
import type { Scenario } from 'holdfast-dev/sim'
import { imports } from './system.ts'

export const scenario: Scenario = {
  instances: { imports: 2 },
  workload: async (w) =>
    w.concurrently(
      4,
      async (n) => void (await w.client(imports).upload.outcome({ file: `f${n}` })),
    ),
  always: {
    'no line is imported twice': async ({ sql }) => {
      const twice = await sql(
        'imports',
      )`select file from line group by file, number having count(*) > 1`
      return twice.length === 0
    },
    'no file is billed twice': async ({ sql }) => {
      const twice = await sql('imports')`select file from invoice group by file having count(*) > 1`
      return twice.length === 0
    },
  },
}
