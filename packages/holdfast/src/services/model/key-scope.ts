/**
 * Names the scope that a command's idempotency keys have in effect. If it differs between two
 * releases, one does not recognize a retry of a call that the other executed.
 */
import type { Command } from '../../calls/model/contract.ts'
import type { NamedOperation } from '../../core/model/event.ts'
import type { IdempotencyScope } from '../../core/model/principal.ts'

/** Which requests share a key. The scopes that begin with `caller` are for `'from-caller'` keys. */
export type KeyScope = IdempotencyScope | 'caller' | 'caller and principal'

/** Returns `undefined` if the command has no keys of its own. */
export function keyScopeOf(command: NamedOperation<Command>): KeyScope | undefined {
  const { idempotencyKey, idempotencyScope = 'principal', acceptsPrincipal = false } = command
  if (idempotencyKey === undefined || command.compensates !== undefined) return undefined
  if (idempotencyKey === 'from-caller') return acceptsPrincipal ? 'caller and principal' : 'caller'
  return acceptsPrincipal ? idempotencyScope : 'service'
}
