/**
 * Decides which requests share an idempotency key, by naming the scope of its inbox row.
 *
 * A key that the caller chose is scoped to that caller. Otherwise a caller could read another
 * caller's response by guessing the key. A key that the contract derives from the input identifies
 * an entity, so it is shared by all callers. Both are also scoped to the principal, unless the
 * command declares a wider `idempotencyScope`.
 *
 * A key that Holdfast generated already identifies one call, and no user can choose it. It is scoped
 * only to its caller, so it stays valid when a release adds or removes the principal. Its scope is
 * separate, so that a key which a service forwards from a user cannot collide with it.
 */
import { ownerOf } from '../../core/runtime/principal.ts'
import type { KeyOrigin } from '../../core/transaction/inbox-id.ts'
import type { Command } from '../../calls/model/contract.ts'
import type { NamedOperation } from '../../core/model/event.ts'
import { header } from '../../core/http/headers.ts'
import type { RequestContext } from './types.ts'

/** Precedes the caller in the scope of a generated key. A caller's name cannot contain a colon. */
const GENERATED = 'generated'

/** Replaces the caller in the scope of a webhook's event ID. */
const WEBHOOK_SENDER = 'public:webhook:'

type Sender = Pick<RequestContext, 'caller' | 'publicAddress' | 'principal'> &
  Partial<Pick<RequestContext, 'webhook' | 'request' | 'route'>>

/**
 * Returns the inbox scope that `command` has for the sender of this request. Retention relies on
 * its prefix (`core/transaction/inbox-id.ts`).
 */
export function inboxScopeOf(command: NamedOperation<Command>, incoming: Sender): string {
  const { caller, publicAddress, principal } = incoming
  const parts = [`call:${command.contract}.${command.name}`]
  const origin = keyOriginOf(command, incoming)
  // An event ID is the same through whichever port or proxy the webhook arrives, and whichever
  // tenant is derived from a redelivery.
  if (origin === 'webhook') return [...parts, WEBHOOK_SENDER].join(':')
  if (origin !== undefined) return [...parts, GENERATED, caller].join(':')
  if (principal !== undefined && command.idempotencyScope !== 'service') {
    const { tenant } = principal
    const isPerTenant = command.idempotencyScope === 'tenant' && tenant !== undefined
    parts.push(`@${ownerOf(isPerTenant ? { tenant } : principal)}`)
  }
  // The scope omits a public client's address, because a client that retries from another network
  // must get the stored response.
  const sender = publicAddress === undefined ? caller : `public:${caller}`
  if (command.idempotencyKey === 'from-caller') parts.push(sender)
  return parts.join(':')
}

/** Returns who chose the request's key. Only an internal caller can claim that Holdfast did. */
export function keyOriginOf(
  { idempotencyKey }: Pick<Command, 'idempotencyKey'>,
  { publicAddress, route, request, webhook }: Sender,
): KeyOrigin | undefined {
  if (idempotencyKey !== 'from-caller') return undefined
  const isInternal = publicAddress === undefined && route?.kind === 'operation' && !route.isPublic
  const generated = isInternal ? request?.headers[header.keyGenerated] : undefined
  if (generated === 'true') return 'generated'
  if (generated === 'transient') return 'transient'
  return webhook === undefined ? undefined : 'webhook'
}
