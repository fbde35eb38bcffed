/**
 * The reports: a leader, a reconciliation of the other two services, and a follower of the ledger.
 */
import { edge, type Service, service, sql } from 'holdfast/services'
import { follow } from 'holdfast/event-sourcing'
import { leader } from 'holdfast/leaders'
import { pagedRecords, reconcile, repairWith } from 'holdfast/reconciliation'
import { z } from 'zod'
import { ledger, type Release, reports, TENANT_ROLE, wallets } from './contracts.ts'
import { durability } from './profile.ts'

const toWallets = edge(wallets, { deadline: '5s', only: ['allDeposits'] })
const toLedger = edge(ledger, { deadline: '5s', only: ['bookings', 'bookMissing', 'history'] })

const bookings = reconcile('bookings', {
  expected: pagedRecords(toWallets.allDeposits, {
    first: () => ({}),
    next: () => undefined,
    records: (rows) =>
      rows.map(({ tenant, id, cents }) => ({ key: `${tenant}/${id}`, value: `${cents}` })),
  }),
  actual: toLedger.bookings,
  every: '3s',
  grace: '2s',
  maxDrift: 1_000,
  repairs: [
    repairWith(toLedger.bookMissing, (difference) => {
      if (difference.kind !== 'missing') return undefined
      const [tenant = '', id = ''] = difference.key.split('/')
      return { tenant, id, cents: Number(difference.expected) }
    }),
  ],
})

const database = sql({ migrations: new URL('./reports/', import.meta.url), durability })

export function declareReports(release: Release): Service {
  return service(reports, database, {
    uses: [toWallets, toLedger],
    tenancy: { role: TENANT_ROLE, withoutTenant: ['leader:count'] },
    handlers: {},
    reconciliations: [bookings],
    leaders: [
      leader(
        'count',
        { every: '1s', ttl: '3s', cursor: z.int() },
        async ({ tx, cursor = 0, lease }) => {
          await tx.query('insert into round values ($1, $2)', [cursor + 1, String(lease.token)])
          return cursor + 1
        },
      ),
    ],
    followers:
      release === 1
        ? []
        : [
            follow(
              'statements',
              { history: toLedger.history, events: [ledger.entered] },
              async ({ tx, event }) => {
                await tx.query(
                  `insert into statement as old (amounts) values (array[$1::int])
                 on conflict (tenant) do update set amounts = old.amounts || $1::int`,
                  [event.data.cents],
                )
              },
            ),
          ],
  })
}
