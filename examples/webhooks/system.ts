/**
 * A service that sends webhooks to the endpoints of its users.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { service, system } from 'holdfast/services'
import { auth, session, settings } from './auth.ts'
import { webhooks } from './contract.ts'
import { database } from './database.ts'
import { deliver, endpoints } from './deliver.ts'

const ENDPOINTS_MAX = 20

const webhooksService = service(webhooks, database, {
  dependencies: [settings, auth, endpoints],
  jobs: [deliver],
  authenticate: session,
  authorize: {
    auth: 'anyone',
    addEndpoint: 'authenticated',
    send: 'authenticated',
    deliveries: 'authenticated',
  },
  handlers: {
    auth: ({ request, use }) => use(auth).handler(request),
    async addEndpoint({ tx, jobs, input, principal, refuse }) {
      const [id, secret] = [randomUUID(), `whsec_${randomBytes(24).toString('base64')}`]
      // The lock keeps concurrent requests from passing the limit together.
      await tx.query('select from "user" where id = $1 for no key update', [principal?.id])
      const known = await tx.query('select from endpoints where owner = $1', [principal?.id])
      if (known.rowCount >= ENDPOINTS_MAX) return refuse.tooManyEndpoints({ limit: ENDPOINTS_MAX })
      const values = [id, principal?.id, input.url, secret]
      await tx.query('insert into endpoints values ($1, $2, $3, $4)', values)
      if (input.perSecond) await jobs.setRate(deliver, id, { max: input.perSecond, per: '1s' })
      return { id, secret }
    },
    async send({ tx, jobs, input, principal }) {
      const messageId = randomUUID()
      const body = JSON.stringify({ ...input, timestamp: new Date() })
      await tx.query('insert into messages values ($1, $2, $3)', [messageId, principal?.id, body])
      const { rows } = await tx.query<{ id: string }>('select id from endpoints where owner = $1', [
        principal?.id,
      ])
      for (const { id: endpointId } of rows) {
        const { id } = await jobs.enqueue(deliver, { messageId, endpointId })
        tx.defer('insert into deliveries values ($1, $2, $3)', [messageId, endpointId, id])
      }
      return { id: messageId }
    },
    async deliveries({ tx, jobs, input, principal }) {
      const { rows } = await tx.query<{ url: string; job_id: string }>(
        `select url, job_id from deliveries join endpoints on endpoints.id = endpoint_id
         where message_id = $1 and owner = $2 order by url`,
        [input.id, principal?.id],
      )
      return Promise.all(
        rows.map(async ({ url, job_id }) => {
          const found = await jobs.get(deliver, job_id)
          const { status = 'expired', failures = 0, error } = found ?? {}
          return { url, status, failures, error }
        }),
      )
    },
  },
})

export const hooks = system('hooks', { services: [webhooksService] })
