/**
 * One system that uses every feature at once, because features that pass their own tests can fail
 * together. Add each new feature to it, with a step in `tenants.ts` and a check in `checks.ts`.
 *
 * ```text
 *  wallets (two shards) ──workflow: hold, settle──▶ ledger (read replicas) ◀──follower── reports
 *     ▲                 ~~changed, deposited~~▶   ▲                                    │
 *     └────────────────────── reconciliation ─────┴────────────────────────────────────┘
 * ```
 *
 * All three services have tenancy. `simulation.slow.test.ts`, `test/chaos/framework-upgrade.system.test.ts`,
 * `test/cluster` and `test/soak` run it with the same tenants and the same checks.
 */
import { type System, system } from 'holdfast/services'
import type { Release } from './contracts.ts'
import { ledgerService } from './ledger.ts'
import { declareReports } from './reports.ts'
import { declareWallets } from './wallets.ts'

export function declareSystem(release: Release): System {
  const services = [declareWallets(release), ledgerService, declareReports(release)]
  return system('combined', { services })
}

/** The system that the CLI loads. */
export const combined: System = declareSystem(2)
