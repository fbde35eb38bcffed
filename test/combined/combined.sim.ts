/**
 * The scenario of the combined system. Run more seeds with `npm run holdfast -- sim test/combined`.
 */
import type { CheckContext, Scenario } from 'holdfast-dev/sim'
import { assertBackgroundWorkRanOnce, assertNothingLostOrLeaked, type ReadRows } from './checks.ts'
import { createTenants, runTenants, type Tenant } from './tenants.ts'

/** The tenants of the current run. */
let tenants: readonly Tenant[] = []

const reader =
  ({ sql }: CheckContext): ReadRows =>
  (service, text) =>
    sql(service, text)

export const scenario: Scenario = {
  workload: async (w) => {
    const { honest, hostile } = createTenants({
      request: (service, request) => w.request(service, request),
      token: (claims) => w.token(claims),
      sleep: (ms) => w.sleep(`${ms}ms`),
    })
    tenants = [...honest, hostile]
    await runTenants({ honest, hostile }, 12, ({ rounds }) => rounds === 3)
  },
  eventually: {
    'nothing is lost or leaked': (context) =>
      assertNothingLostOrLeaked(reader(context), tenants, { maySagasBeCanceled: true }),
    'background work has run once': (context) => assertBackgroundWorkRanOnce(reader(context)),
  },
  allow: {
    errors: ['ledger.hold', 'ledger<wallets.changed', 'ledger<wallets.deposited'].map(
      (operation) => ({ operation, error: /the tenant is frozen/ }),
    ),
  },
}
