/**
 * The profiles contract: each customer's name and delivery address.
 */
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'
import { User } from '../user.ts'

const Profile = z.object({ name: z.string().min(1).max(100), address: z.string().min(1).max(500) })

export const profiles = contract(
  'profiles',
  {
    update: command({
      input: Profile,
      idempotencyKey: 'from-caller',
      http: { route: 'PUT /profile' },
    }),

    /** Customers must see their own changes. Any replica that has those may serve them. */
    get: query({
      input: z.object({}),
      output: Profile,
      refuses: { noProfile: z.object({}) },
      freshness: 'read-your-writes',
      http: { route: 'GET /profile', errorStatus: { noProfile: 404 } },
    }),
  },
  { principal: User },
)
