/**
 * The instances write reports for forty seconds, without any client requests.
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
    'report numbers are unique': async ({ sql }) => {
      const duplicates = await sql('reports')`
        select number from report group by number having count(*) > 1`
      return duplicates.length === 0
    },
  },
}
