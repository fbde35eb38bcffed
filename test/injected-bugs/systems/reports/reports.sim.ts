/**
 * Nobody asks for anything: for forty seconds reports are written.
 */
import type { Scenario } from 'holdfast-dev/sim'

export const scenario: Scenario = {
  programs: {
    reports: {
      entry: new URL('reporter.ts', import.meta.url),
      schema: new URL('reports.sql', import.meta.url),
    },
  },
  instances: { reports: 3 },
  allow: { emptyWorkload: true },
  workload: (w) => w.sleep('40s'),
  always: {
    'no number is given to two reports': async ({ sql }) => {
      const doubles = await sql('reports')`
        select number from report group by number having count(*) > 1`
      return doubles.length === 0
    },
  },
}
