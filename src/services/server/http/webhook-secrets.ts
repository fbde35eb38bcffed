/**
 * Reads the secrets of webhook routes from the environment, and checks them when a service starts.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Environment } from '../../../core/model/dependency.ts'
import type { Service } from '../../model/service.ts'
import type { Webhook } from '../../../calls/model/http-route.ts'

/** Each secret costs one HMAC of the body per request, and a rotation needs two. */
const SECRETS_MAX = 4

/** A shorter key can be guessed from one captured request. */
const KEY_BYTES_MIN = 16

/** Returns the variable that holds the secrets of an operation such as `billing.stripeEvent`. */
export function webhookSecretVariable(name: string): string {
  return `HOLDFAST_WEBHOOK_SECRET_${name.replaceAll(/\.|(?<=[a-z0-9])(?=[A-Z])/g, '_').toUpperCase()}`
}

/** Returns the secrets of an operation such as `billing.stripeEvent`. */
export function readWebhookSecrets(
  environment: Environment | undefined,
  name: string,
): readonly string[] {
  const secrets = environment?.[webhookSecretVariable(name)]?.split(',') ?? []
  return secrets.map((secret) => secret.trim()).filter((secret) => secret !== '')
}

/** Returns the HMAC key for a secret. Standard Webhooks encodes it in base64, after `whsec_`. */
export function toWebhookKey(scheme: Webhook['scheme'], secret: string): Buffer {
  return scheme === 'standard'
    ? Buffer.from(secret.replace(/^whsec_/, ''), 'base64')
    : Buffer.from(secret)
}

/** @throws HF_CONFIG_INVALID (effect none) if a webhook route has no usable secret. */
export function assertWebhookSecrets(
  { contract }: Service,
  environment: Environment | undefined,
): void {
  const problems = Object.values(contract['~contract'].operations).flatMap((operation) => {
    const scheme = operation.kind === 'event' ? undefined : operation.http?.webhook?.scheme
    if (scheme === undefined) return []
    const name = `${operation.contract}.${operation.name}`
    const secrets = readWebhookSecrets(environment, name)
    const setting = webhookSecretVariable(name)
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
