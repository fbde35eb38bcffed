import type { Scenario } from 'holdfast-dev/sim'
import { greet } from './jobs.ts'

export const scenario: Scenario = {
  faults: [],
  workload: (w) => w.jobs.enqueue(greet, { name: 'Ada' }),
}
