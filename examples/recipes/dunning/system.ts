/**
 * Dunning: remind a customer, wait 1, 3, 5 and 7 days, charge again each time, and stop when the invoice is paid.
 */
import { service, system } from 'holdfast/services'
import { billing, database, mail, payments } from './billing.ts'
import { dunning } from './dunning.ts'

const billingService = service(billing, database, {
  dependencies: [mail, payments],
  workflows: [dunning],
  handlers: {
    markOverdue: async ({ workflows, input }) => void (await workflows.start(dunning, input)),
  },
})

export const recipe = system('dunning', { services: [billingService] })
