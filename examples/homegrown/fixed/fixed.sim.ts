/**
 * The homegrown scenario, run against the fixed services.
 */
import type { Scenario } from 'holdfast-dev/sim'
import { createScenario } from '../homegrown.sim.ts'

export const scenario: Scenario = createScenario({
  orders: new URL('orders.ts', import.meta.url),
  payments: new URL('payments.ts', import.meta.url),
})
