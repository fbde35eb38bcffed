import type { Scenario } from 'holdfast-dev/sim'
import { reports } from './system.ts'

export const scenario: Scenario = {
  faults: [],
  workload: (w) =>
    w.concurrently(10, (n) => w.client(reports)[n % 2 === 0 ? 'throws' : 'works']({ n })),
}
