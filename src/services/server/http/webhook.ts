/**
 * Verifies the signature of a webhook against its raw body.
 *
 * Invariants:
 *   verification-precedes-parsing: Verification precedes parsing and the inbox, so an unverified request takes no key.
 *   signatures-compare-in-constant-time: Signatures are compared in constant time, and any configured secret is
 *     accepted.
 *   signed-timestamps-must-be-recent: A signed timestamp must be within the tolerance, in the past or in the future.
 *   webhook-errors-omit-secrets: An error contains no secret and no expected signature.
 *
 * Sources: the Standard Webhooks specification 1.0, and the webhook guides of Stripe and GitHub.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { ServiceContext } from '../../context/service-context.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type {
  VerifiedWebhook,
  Webhook,
  WebhookRequest,
  WebhookScheme,
  WebhookVerifier,
} from '../../../calls/model/http-route.ts'
import { isPlainObject } from '../../../core/model/serialization/shape.ts'
import { parseJson } from '../../../core/model/serialization/json.ts'
import { durationMs } from '../../../core/base/time/duration.ts'
import { readWebhookSecrets, toWebhookKey } from './webhook-secrets.ts'

/** A sender signs with each of its active secrets, of which there are rarely more than two. */
const SIGNATURES_MAX = 8

const UNIX_SECONDS = /^\d{1,12}$/

const SCHEMES: Readonly<Record<WebhookScheme, WebhookVerifier>> = {
  standard: ({ headers, body, isHmac }) => {
    const { 'webhook-id': eventId, 'webhook-timestamp': seconds = '' } = headers
    if (eventId === undefined || !UNIX_SECONDS.test(seconds)) return undefined
    const isSigned = findValues(headers['webhook-signature'], ' ', 'v1,').some((signature) =>
      isHmac(signature, [`${eventId}.${seconds}.`, body], { encoding: 'base64' }),
    )
    return isSigned ? { eventId, timestampMs: Number(seconds) * 1_000 } : undefined
  },
  stripe: ({ headers: { 'stripe-signature': list }, body, isHmac }) => {
    const [seconds = ''] = findValues(list, ',', 't=')
    const isSigned = findValues(list, ',', 'v1=').some((each) =>
      isHmac(each, [`${seconds}.`, body]),
    )
    if (!isSigned || !UNIX_SECONDS.test(seconds)) return undefined
    const event = parseJson(body)
    const id = isPlainObject(event) ? event['id'] : undefined
    return {
      eventId: typeof id === 'string' ? id : undefined,
      timestampMs: Number(seconds) * 1_000,
    }
  },
  github: ({ headers, body, isHmac }) => {
    const [signature] = findValues(headers['x-hub-signature-256'], ',', 'sha256=')
    return isHmac(signature, [body]) ? { eventId: headers['x-github-delivery'] } : undefined
  },
}

function findValues(list: string | undefined, separator: string, prefix: string): string[] {
  return (list?.split(separator) ?? [])
    .map((item) => item.trim())
    .filter((item) => item.startsWith(prefix))
    .slice(0, SIGNATURES_MAX)
    .map((item) => item.slice(prefix.length))
}

/**
 * Verifies a webhook for the operation `name`, such as `billing.stripeEvent`.
 *
 * @throws HF_WEBHOOK_UNVERIFIED (effect none)
 */
export async function verifyWebhook(
  { world, environment }: ServiceContext,
  name: string,
  { scheme, tolerance = '5m' }: Webhook,
  sent: Pick<WebhookRequest, 'headers' | 'body'>,
): Promise<VerifiedWebhook> {
  const secrets = readWebhookSecrets(environment, name)
  const isHmac = createHmacCheck(secrets.map((secret) => toWebhookKey(scheme, secret)))
  const verify = typeof scheme === 'function' ? scheme : SCHEMES[scheme]
  let verified: VerifiedWebhook | undefined
  try {
    verified = await verify({ ...sent, secrets, isHmac })
  } catch {
    // Libraries report a bad signature by throwing, and their errors can quote a secret (webhook-errors-omit-secrets).
    throw unverifiedError('the verifier rejected the request')
  }
  // A verifier in JavaScript may return `false` or `null`.
  if (!isPlainObject(verified)) throw unverifiedError('the signature is missing or does not match')
  const { eventId, timestampMs }: VerifiedWebhook = verified
  const skewMs = timestampMs === undefined ? 0 : Math.abs(world.clock.wallMs() - timestampMs)
  if (skewMs <= durationMs(tolerance)) return { eventId }
  throw unverifiedError(
    `the signed timestamp differs from the current time by more than ${String(tolerance)}`,
  )
}

/** Remembers the digests of the last message, so that further signatures do not hash it again. */
function createHmacCheck(keys: readonly Buffer[]): WebhookRequest['isHmac'] {
  let last: { readonly inputs: readonly unknown[]; readonly digests: readonly Buffer[] } | undefined
  return (signature = '', parts, { algorithm = 'sha256', encoding = 'hex' } = {}) => {
    const inputs = [algorithm, ...parts]
    if (
      last?.inputs.length !== inputs.length ||
      last.inputs.some((each, at) => each !== inputs[at])
    ) {
      const digests = keys.map((key) =>
        parts.reduce((hmac, part) => hmac.update(part), createHmac(algorithm, key)).digest(),
      )
      last = { inputs, digests }
    }
    // The text is compared, because decoding would ignore trailing garbage.
    const sent = Buffer.from(encoding === 'hex' ? signature.toLowerCase() : signature)
    return last.digests
      .map((digest) => Buffer.from(digest.toString(encoding)))
      .some((expected) => expected.length === sent.length && timingSafeEqual(expected, sent))
  }
}

function unverifiedError(detail: string): HoldfastError {
  return new HoldfastError('HF_WEBHOOK_UNVERIFIED', { detail })
}
