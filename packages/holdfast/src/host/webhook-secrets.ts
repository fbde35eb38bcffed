/**
 * Reads the secrets of webhook routes from the environment, and checks them when a service starts.
 */
import type { PublicOptions } from '../context/index.ts'
import { HoldfastError } from '../errors/index.ts'
import type { Service, Webhook } from '../model/index.ts'
import { toWebhookKey } from '../rpc/index.ts'

/** A webhook route of a service. */
export interface WebhookRoute {
  /** The qualified name of the operation, such as `billing.stripeEvent`. */
  readonly name: string
  /** The environment variable that holds its secrets. */
  readonly variable: string
  readonly webhook: Webhook
}

/** Each secret costs one HMAC of the body per request, and a rotation needs two. */
const SECRETS_MAX = 4

/** A shorter key can be guessed from one captured request. */
const KEY_BYTES_MIN = 16

/** Lists the webhook routes of a service. */
export function listWebhooks({ contract }: Service): readonly WebhookRoute[] {
  return Object.values(contract['~contract'].operations).flatMap((operation) => {
    const webhook = operation.kind === 'event' ? undefined : operation.http?.webhook
    const name = `${operation.contract}.${operation.name}`
    const suffix = name.replaceAll(/\.|(?<=[a-z0-9])(?=[A-Z])/g, '_').toUpperCase()
    return webhook === undefined
      ? []
      : [{ name, variable: `HOLDFAST_WEBHOOK_SECRET_${suffix}`, webhook }]
  })
}

/** Reads the secrets that are set. Commands such as `holdfast migrate` need none. */
export function readWebhookSecrets(
  environment: Readonly<Record<string, string | undefined>>,
  services: readonly Service[],
): Readonly<Record<string, readonly string[]>> {
  return Object.fromEntries(
    services.flatMap(listWebhooks).map(({ name, variable }) => {
      const secrets = (environment[variable] ?? '').split(',').map((secret) => secret.trim())
      return [name, secrets.filter((secret) => secret !== '')]
    }),
  )
}

/** @throws HF_CONFIG_INVALID (effect none) if a webhook route has no usable secret. */
export function assertWebhookSecrets(service: Service, options: PublicOptions | undefined): void {
  const problems = listWebhooks(service).flatMap(({ name, variable, webhook: { scheme } }) => {
    const secrets = options?.webhookSecrets?.[name] ?? []
    const setting = `${variable} (or public.webhookSecrets['${name}'])`
    if (secrets.length === 0 || secrets.length > SECRETS_MAX)
      return `${setting} must hold the webhook's secret, or up to ${SECRETS_MAX} separated by commas`
    if (
      scheme === 'standard' &&
      !secrets.every((secret) => /^(whsec_)?[A-Za-z\d+/]+=*$/.test(secret))
    )
      return `${setting} must be base64, optionally after 'whsec_' (its value is not shown)`
    if (secrets.some((secret) => toWebhookKey(scheme, secret).length < KEY_BYTES_MIN))
      return `${setting} must have at least ${KEY_BYTES_MIN} bytes (its value is not shown)`
    return []
  })
  if (problems.length > 0)
    throw new HoldfastError('HF_CONFIG_INVALID', { detail: problems.join('; ') })
}
