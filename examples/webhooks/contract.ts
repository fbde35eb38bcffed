import { command, contract, query } from 'holdfast/services'
import { rawRoute } from 'holdfast/http'
import { z } from 'zod'

const Id = z.object({ id: z.uuid() })

const Delivery = z.object({
  url: z.string(),
  status: z.string(),
  failures: z.int(),
  error: z.string().optional(),
})

export const webhooks = contract(
  'webhooks',
  {
    /** Sign-up, sign-in and sessions, from better-auth. */
    auth: rawRoute('/api/auth/*'),
    addEndpoint: command({
      input: z.object({
        url: z.url({ protocol: /^https?$/ }).max(2_000),
        perSecond: z.int().min(1).max(100).optional(),
      }),
      output: Id.extend({ secret: z.string() }),
      refuses: { tooManyEndpoints: z.object({ limit: z.int() }) },
      idempotencyKey: 'optional',
      http: { route: 'POST /endpoints', status: 201 },
    }),
    /** Sends a message to all endpoints of the user. */
    send: command({
      input: z.object({ type: z.string().max(100), data: z.json() }),
      output: Id,
      idempotencyKey: 'optional',
      http: { route: 'POST /messages', status: 202 },
    }),
    deliveries: query({
      input: Id,
      output: z.array(Delivery),
      http: { route: 'GET /messages/:id/deliveries' },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)
