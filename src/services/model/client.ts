/**
 * A client is a program that calls services but is not a service itself, such as a script, an
 * admin tool or a web server that uses `createClient`.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Edge } from '../../calls/model/edge.ts'
import { deepFreeze } from '../../core/model/freeze.ts'
import { assertKnownOptions } from '../../core/model/options.ts'

/** A declared client. */
export interface ClientDeclaration {
  readonly name: string
  readonly uses: readonly Edge[]
  /** True if the client may state the principal of its calls. */
  readonly assertsPrincipal: boolean
}

/** The same rule as for services, because both kinds of name are identities of callers. */
const NAME_PATTERN = /^[a-z][A-Za-z0-9]{0,62}$/

/**
 * Declares a program that may call the operations of the edges in `uses`. List it in the system's
 * `clients`. `name` is the identity in its certificate, and the `name` that it passes to
 * `createClient`.
 *
 * A call that passes a `principal` is denied unless `assertsPrincipal` is true. It defaults to
 * false, because such a client can act as any user of any tenant.
 *
 * @throws HF_DECLARATION_INVALID if the name is not 1 to 63 letters and digits that start with a
 *   lowercase letter.
 * @example
 * const releases = edge(payments, { deadline: '5s', only: ['release'] })
 * system('shop', { services, clients: [client('support', { uses: [releases] })] })
 */
export function client(
  name: string,
  options: { readonly uses: readonly Edge[]; readonly assertsPrincipal?: boolean },
): ClientDeclaration {
  assertKnownOptions(`client '${name}'`, options, ['uses', 'assertsPrincipal'])
  const assertsPrincipal = options.assertsPrincipal === true
  if (NAME_PATTERN.test(name)) return deepFreeze({ name, uses: options.uses, assertsPrincipal })
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `client '${name}': the name must be 1 to 63 letters and digits, and start with a lowercase letter`,
  })
}
