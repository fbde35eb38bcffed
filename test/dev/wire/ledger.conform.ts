/**
 * The probes of a Holdfast service, for `test/chaos/conform.system.test.ts`.
 */
import { probe, type ProbeContext, type ProbeIds } from '../../../packages/dev/src/conform/index.ts'
import { ledger, legacy } from './system.ts'

const common = {
  input: ({ subject }: ProbeIds) => ({ account: subject, cents: 3 }),
  measure: async ({ subject, call }: ProbeContext) => call(ledger.total, subject),
  principal: { id: 'ada', tenant: 'acme' },
}

export const probes = [
  probe(ledger.add, {
    ...common,
    refusedInput: ({ subject }) => ({ account: subject, cents: 101 }),
  }),
  probe(ledger.total, { input: ({ subject }) => subject }),
  probe(legacy.added, common),
]
