/**
 * Derives the principal of a verified webhook, so that its handler runs within one tenant.
 */
import { parsePrincipal } from '../../../core/runtime/principal.ts'
import { findDatabaseError } from '../../../core/db/sqlstate.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Principal } from '../../../core/model/principal.ts'
import type { Service } from '../../model/service.ts'
import type { WebhookPrincipalContext } from '../../model/tenancy.ts'

/**
 * Runs the function in `tenancy.webhooks` for the command `name`. Returns `undefined` if the webhook
 * may run without a tenant and has none.
 *
 * @throws HF_HANDLER_FAILED, HF_DB_* (effect none)
 */
export async function deriveWebhookPrincipal(
  { contract, tenancy }: Service,
  name: string,
  context: WebhookPrincipalContext<unknown>,
): Promise<Principal | undefined> {
  const derive = new Map<string, unknown>(Object.entries(tenancy?.webhooks ?? {})).get(name)
  if (typeof derive !== 'function') return undefined
  const schema = contract['~contract'].principal
  assert(schema !== undefined, 'a service with `tenancy` declares a principal')
  const fail = (problem: string, cause?: unknown): HoldfastError =>
    new HoldfastError('HF_HANDLER_FAILED', {
      detail: `tenancy.webhooks.${name} ${problem}`,
      fix: `Return a principal with a tenant. If some events have none, return undefined for them and add '${name}' to tenancy.withoutTenant.`,
      cause,
    })
  let value: unknown
  try {
    value = await Reflect.apply(derive, undefined, [context])
  } catch (cause) {
    throw findDatabaseError(cause) ?? fail('threw', cause)
  }
  if (value === undefined && tenancy?.withoutTenant?.includes(name) === true) return undefined
  if (typeof value !== 'object' || value === null) throw fail('returned no principal')
  const parsed = await parsePrincipal(schema, value)
  if ('problem' in parsed) throw fail(`returned an invalid principal: ${parsed.problem}`)
  if (parsed.principal.tenant === undefined) throw fail('returned a principal without a tenant')
  return parsed.principal
}
