/**
 * The profiles service: stores the profile of each signed-in customer.
 *
 * The handlers contain nothing about replicas. The contract declares the level of `get`, and
 * Holdfast chooses the server (docs/services/consistency.md).
 */
import { requirePrincipal, service, sql } from 'holdfast/services'
import { authenticate } from '../user.ts'
import { profiles } from './contract.ts'

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

export const profilesService = service(profiles, database, {
  authenticate,
  authorize: { update: 'authenticated', get: 'authenticated' },

  handlers: {
    update: async ({ tx, input, principal }) => {
      await tx.query(
        `insert into profiles (customer_id, name, address) values ($1, $2, $3)
         on conflict (customer_id) do update set name = excluded.name, address = excluded.address`,
        [requirePrincipal(principal).id, input.name, input.address],
      )
    },

    get: async ({ tx, principal, refuse }) => {
      const { rows } = await tx.query<{ readonly name: string; readonly address: string }>(
        'select name, address from profiles where customer_id = $1',
        [requirePrincipal(principal).id],
      )
      return rows[0] ?? refuse.noProfile({})
    },
  },
})
