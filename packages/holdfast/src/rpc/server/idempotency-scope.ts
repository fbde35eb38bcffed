/**
 * Decides which requests share an idempotency key, by naming the scope of its inbox row.
 *
 * A key that the caller chose is scoped to that caller. Otherwise a caller could read another
 * caller's response by guessing the key. A key that the contract derives from the input identifies
 * an entity, so it is shared by all callers. Both are also scoped to the principal, unless the
 * command declares a wider `idempotencyScope`.
 */
import { ownerOf } from '../../auth/index.ts'
import type { Command, NamedOperation } from '../../model/index.ts'
import type { RequestContext } from './types.ts'

/**
 * Returns the inbox scope that `command` has for the sender of this request. Retention relies on
 * its prefix (`messaging/envelope/retention.ts`).
 */
export function inboxScopeOf(
  command: NamedOperation<Command>,
  incoming: Pick<RequestContext, 'caller' | 'publicAddress' | 'principal'> &
    Partial<Pick<RequestContext, 'webhook'>>,
): string {
  const { caller, publicAddress, principal } = incoming
  const parts = [`call:${command.contract}.${command.name}`]
  if (principal !== undefined && command.idempotencyScope !== 'service') {
    const { tenant } = principal
    const isPerTenant = command.idempotencyScope === 'tenant' && tenant !== undefined
    parts.push(`@${ownerOf(isPerTenant ? { tenant } : principal)}`)
  }
  // The scope omits a public client's address, because a client that retries from another network
  // must get the stored response.
  const sender = publicAddress === undefined ? caller : `public:${caller}`
  // An event ID is the same through whichever port or proxy the webhook arrives.
  if (command.idempotencyKey === 'from-caller')
    parts.push(incoming.webhook === undefined ? sender : 'public:webhook:')
  return parts.join(':')
}
