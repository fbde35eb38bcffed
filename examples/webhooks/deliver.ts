/**
 * Delivers one message to one endpoint, signed as https://www.standardwebhooks.com specifies.
 */
import { createHmac } from 'node:crypto'
import { job } from 'holdfast'
import { safeFetch } from 'holdfast/calls'
import { z } from 'zod'
import { webhooks } from './contract.ts'
import { database } from './database.ts'

/** Customers choose these URLs, so they must not reach our own network. */
export const endpoints = safeFetch('endpoints', { deadline: '15s' })

export const deliver = job(webhooks, database, {
  name: 'deliver',
  input: z.object({ messageId: z.uuid(), endpointId: z.uuid() }),
  // The limits apply to each endpoint, so one that is slow or down delays no other.
  key: ({ endpointId }) => endpointId,
  retry: ['5s', '5m', '30m', '2h', '5h', '10h', '10h'],
  keyRetention: '3d', // Receivers recognize a repeated delivery by its ID.
  breaker: { failures: 5, cooldown: '1m' },
  rate: { maxPerKey: 10, per: '1s' },
  concurrency: { maxPerKey: 5, perInstance: 100 },
  retention: '30d',
  async run({ input: { messageId, endpointId }, read, use, signal, fail }) {
    const { rows } = await read((tx) =>
      tx.query<{ url: string; secret: string; body: string }>(
        'select url, secret, body from endpoints, messages where endpoints.id = $1 and messages.id = $2',
        [endpointId, messageId],
      ),
    )
    if (rows[0] === undefined) return fail('the endpoint was deleted')
    const { url, secret, body } = rows[0]
    const timestamp = String(Math.floor(Date.now() / 1_000))
    const signature = createHmac('sha256', Buffer.from(secret.replace('whsec_', ''), 'base64'))
      .update(`${messageId}.${timestamp}.${body}`)
      .digest('base64')
    const headers = {
      'content-type': 'application/json',
      // A retry has the same ID, by which the receiver recognizes a duplicate.
      'webhook-id': messageId,
      'webhook-timestamp': timestamp,
      'webhook-signature': `v1,${signature}`,
    }
    const request = { method: 'POST', headers, body, redirect: 'manual', signal } as const
    const { ok, status } = await use(endpoints)(url, request)
    if (status === 410) return fail('the endpoint is gone')
    if (!ok) throw new Error(`the endpoint responded with ${status}`)
    return undefined
  },
})
