/**
 * The scenario of the combined system. Run more seeds with `npm run holdfast -- sim test/combined`.
 */
import type { CheckContext, Scenario, WorkloadContext } from 'holdfast-dev/sim'
import { assertBackgroundWorkRanOnce, assertNothingLostOrLeaked, type ReadRows } from './checks.ts'
import { createTenants, runTenants, type Tenant } from './tenants.ts'

/** The tenants of the current run. */
let tenants: readonly Tenant[] = []

const reader =
  ({ sql }: CheckContext): ReadRows =>
  (service, text) =>
    sql(service, text)

interface Size {
  /** The hostile tenant's deposits and payouts before the first round. */
  readonly backlog: number
  /** The rounds of each honest tenant. The workflow of the second round is compensated. */
  readonly rounds: number
}

export const FULL_SIZE: Size = { backlog: 12, rounds: 3 }

export async function runWorkload(w: WorkloadContext, size: Size): Promise<void> {
  const { honest, hostile } = createTenants({
    request: (service, request) => w.request(service, request),
    token: (claims) => w.token(claims),
    sleep: (ms) => w.sleep(`${ms}ms`),
  })
  tenants = [...honest, hostile]
  await runTenants({ honest, hostile }, size.backlog, ({ rounds }) => rounds === size.rounds)
}

export const scenario: Scenario = {
  workload: (w) => runWorkload(w, FULL_SIZE),
  eventually: {
    'nothing is lost or leaked': (context) =>
      assertNothingLostOrLeaked(reader(context), tenants, { mayWorkflowsBeCanceled: true }),
    'background work has run once': (context) => assertBackgroundWorkRanOnce(reader(context)),
  },
  allow: {
    errors: ['ledger.hold', 'ledger<wallets.changed', 'ledger<wallets.deposited'].map(
      (operation) => ({ operation, error: /the tenant is frozen/ }),
    ),
  },
}
