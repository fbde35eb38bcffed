/**
 * Lets workloads use public routes: CORS for simulated services, and signed webhooks.
 */
import { createHmac } from 'node:crypto'
import {
  type Service,
  type System,
  toWebhookKey,
  type WebhookScheme,
  type WireHandler,
  webhookSecretVariable,
  withCors,
} from 'holdfast/internal'

/** The secret of every webhook route in a simulation. It is valid for every scheme. */
export const SIMULATED_WEBHOOK_SECRET = 'whsec_SimulatedWebhookSecret0123456789'

/** Returns the environment variables with the secrets of a simulated service's webhooks. */
export function simulatedWebhookSecrets({ contract }: Service): Readonly<Record<string, string>> {
  const variables = Object.values(contract['~contract'].operations)
    .filter((operation) => operation.kind === 'command' && operation.http?.webhook !== undefined)
    .map((operation) => webhookSecretVariable(`${operation.contract}.${operation.name}`))
  return Object.fromEntries(variables.map((name) => [name, SIMULATED_WEBHOOK_SECRET]))
}

/** A simulated service has one port, so requests that only a browser sends get CORS on that port. */
export function withBrowserSupport(
  { http }: System,
  service: Service,
  handle: WireHandler,
): WireHandler {
  const handleBrowser = withCors({ services: [service], http }, handle)
  return (request) =>
    request.method === 'OPTIONS' || request.headers['origin'] !== undefined
      ? handleBrowser(request)
      : handle(request)
}

/** A webhook that a test sends. */
export interface WebhookToSign {
  /** The exact body. */
  readonly body: string
  /** The event ID. Stripe's scheme takes it from the `id` in the body instead. */
  readonly id?: string
  /** @defaultValue the secret that every webhook route has in a simulation */
  readonly secret?: string
  /** The signed time in Unix milliseconds. @defaultValue now */
  readonly timestampMs?: number
}

/**
 * Returns the headers with which a sender would deliver a JSON webhook.
 *
 * @example
 * await fetch(url, { method: 'POST', body, headers: signWebhook('standard', { id: 'evt_1', body }) })
 */
export function signWebhook(scheme: WebhookScheme, webhook: WebhookToSign): Record<string, string> {
  const { body, id = '', secret = SIMULATED_WEBHOOK_SECRET, timestampMs = Date.now() } = webhook
  const seconds = String(Math.floor(timestampMs / 1_000))
  const sign = (prefix: string, encoding: 'hex' | 'base64'): string =>
    createHmac('sha256', toWebhookKey(scheme, secret)).update(prefix).update(body).digest(encoding)
  const json = { 'content-type': 'application/json' }
  if (scheme === 'stripe')
    return { ...json, 'stripe-signature': `t=${seconds},v1=${sign(`${seconds}.`, 'hex')}` }
  if (scheme === 'github')
    return { ...json, 'x-github-delivery': id, 'x-hub-signature-256': `sha256=${sign('', 'hex')}` }
  const signature = `v1,${sign(`${id}.${seconds}.`, 'base64')}`
  return { ...json, 'webhook-id': id, 'webhook-timestamp': seconds, 'webhook-signature': signature }
}
