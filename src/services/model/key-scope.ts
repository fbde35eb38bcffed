/**
 * Names the scope that a command's idempotency keys have in effect. If it differs between two
 * releases, one does not recognize a retry of a call that the other executed.
 *
 * No default is safe for all commands: separate keys repeat an effect, and shared keys share a response.
 *
 * Invariants:
 *   derived-keys-state-their-scope: If a service can tell users apart, a command with a derived key says whether they
 *     share it.
 *   shared-responses-are-stated: If a service cannot tell the senders of a command apart, the command says that they
 *     share its output.
 */
import type { Command, Contract } from '../../calls/model/contract.ts'
import { type Edge, edgeOperations } from '../../calls/model/edge.ts'
import type { NamedOperation } from '../../core/model/event.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import type { IdempotencyScope } from '../../core/model/principal.ts'
import { voidSchema } from '../../core/model/schema.ts'

/** Which requests share a key. The scopes that begin with `caller` are for `'from-caller'` keys. */
export type KeyScope = IdempotencyScope | 'caller' | 'caller and principal'

/** Returns `undefined` if the command has no keys of its own. */
export function keyScopeOf(command: NamedOperation<Command>): KeyScope | undefined {
  const { idempotencyKey, idempotencyScope = 'principal', acceptsPrincipal = false } = command
  if (idempotencyKey === undefined || command.compensates !== undefined) return undefined
  if (idempotencyKey === 'from-caller') return acceptsPrincipal ? 'caller and principal' : 'caller'
  return acceptsPrincipal ? idempotencyScope : 'service'
}

/** The parts of a service that decide who sends its commands. */
interface Member {
  readonly name: string
  readonly contract: Contract
  readonly uses: readonly Edge[]
}

const SHARED_FIX =
  "If everyone who sends the same key and input may receive the same response, add `idempotencyScope: 'service'`, " +
  'which keeps the stored keys valid. A client can then protect its response only with a key that nobody can guess. ' +
  'Otherwise, give the contract a `principal`, and require a user.'

/** Checks the commands of one service. @throws HF_DECLARATION_INVALID */
export function assertScopesAreStated(
  where: string,
  contract: Contract,
  authorize: Readonly<Record<string, unknown>>,
): void {
  const commands = listCommandsOfUsers(contract)
  const ambiguous = commands.filter(
    ({ acceptsPrincipal, idempotencyKey, idempotencyScope }) =>
      acceptsPrincipal === true &&
      typeof idempotencyKey === 'function' &&
      idempotencyScope === undefined,
  )
  if (ambiguous.length > 0)
    throw invalidDeclaration(
      where,
      `it is not stated whether two users share the derived idempotency keys of ${listNames(ambiguous)}`,
      "Add `idempotencyScope: 'principal'` if the command takes effect once for each user, which keeps the stored " +
        "keys valid. If it must take effect once whoever sends it, as a payment must, choose 'tenant' or 'service', " +
        'and see "Changing the scope" in docs/services/reference/security.md.',
    )
  const open = commands.filter((each) => authorize[each.name] === 'anyone' && sharesSilently(each))
  if (open.length === 0) return
  throw invalidDeclaration(
    where,
    `all anonymous clients would share the stored responses of ${listNames(open)}`,
    contract['~contract'].principal === undefined
      ? SHARED_FIX
      : "Require a user in `authorize`, or add `idempotencyScope: 'principal'`, which keeps the stored keys valid " +
          'and counts all anonymous clients as one user.',
  )
}

/** Checks the calls from a service with a principal to a service without one. @throws HF_DECLARATION_INVALID */
export function assertCalleesStateScopes(where: string, services: readonly Member[]): void {
  for (const { name, contract, uses } of services) {
    if (contract['~contract'].principal === undefined) continue
    for (const { target, operation } of uses.flatMap(edgeOperations)) {
      const callee = services.find((each) => each.name === target)?.contract['~contract']
      const command = callee?.operations[operation.name]
      if (command?.kind !== 'command' || command.acceptsPrincipal === true) continue
      // Holdfast generates the other keys, or derives them from the key of the user's own request.
      if (typeof command.idempotencyKey !== 'function' || !sharesSilently(command)) continue
      throw invalidDeclaration(
        where,
        `the users of '${name}' would share the stored responses of '${target}.${command.name}', ` +
          'whose contract has no principal',
        SHARED_FIX,
      )
    }
  }
}

/** A webhook has one sender, and a compensation has the scope of the command that it undoes. */
function listCommandsOfUsers(contract: Contract): readonly NamedOperation<Command>[] {
  return Object.values(contract['~contract'].operations).flatMap((each) =>
    each.kind === 'command' && keyScopeOf(each) !== undefined && each.http?.webhook === undefined
      ? each
      : [],
  )
}

/** Returns true if senders without a principal would share an output, and the command does not say so. */
function sharesSilently(command: NamedOperation<Command>): boolean {
  const { output, acceptsPrincipal = false, idempotencyScope } = command
  if (output === voidSchema) return false
  return acceptsPrincipal ? idempotencyScope === undefined : idempotencyScope !== 'service'
}

function listNames(commands: readonly NamedOperation<Command>[]): string {
  return commands.map(({ name }) => `'${name}'`).join(', ')
}
