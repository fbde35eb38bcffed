/**
 * A principal is the end user that a request, event or workflow acts for. A contract declares its
 * schema (ADR 0044).
 */
import { HoldfastError } from '../base/errors/error.ts'
import { assertOneOf, invalidDeclaration } from './options.ts'
import type { OutputOf, Schema } from './schema.ts'

/**
 * The fields of a principal that Holdfast reads. A principal is plain JSON of at most 2,048 bytes,
 * and can have more fields, such as roles.
 */
export interface Principal {
  /** Identifies the user within the tenant: 1 to 255 characters, without control characters. */
  readonly id: string
  /** The tenant that the user acts in, with the same limits. @defaultValue none */
  readonly tenant?: string | undefined
}

/** A principal with any further fields. */
export type AnyPrincipal = Principal | (Principal & Readonly<Record<string, unknown>>)

/** The principal type of a contract, or `never` if it declares none. */
export type PrincipalOf<C> = C extends {
  readonly '~contract': { readonly principal: infer P extends Schema }
}
  ? OutputOf<P>
  : never

/** The part of a handler's context that says which user it acts for. */
export interface PrincipalContext<C> {
  /**
   * The user, as parsed by the contract's `principal` schema. It is `undefined` for an anonymous
   * request to an `'anyone'` route, and for work that no user started.
   */
  readonly principal: PrincipalOf<C> | undefined
}

/**
 * Returns the principal, for a handler that cannot run without one.
 *
 * @throws HF_HANDLER_FAILED (effect none) if there is none. Public requests never cause this unless
 *   the route's rule is `'anyone'`, but a call from another service can.
 */
export function requirePrincipal<P extends Principal>(principal: P | undefined): P {
  if (principal !== undefined) return principal
  throw new HoldfastError('HF_HANDLER_FAILED', {
    detail: 'the handler requires a principal, but was not called on behalf of a user',
    fix: "Declare `principal` in the calling service's contract, or pass `{ principal }` to the call.",
  })
}

/**
 * Which requests share a derived idempotency key: those of one principal, those of one tenant, or
 * all requests to the service.
 */
export type IdempotencyScope = 'principal' | 'tenant' | 'service'

/** The idempotency scopes, narrowest first. */
export const IDEMPOTENCY_SCOPES: readonly IdempotencyScope[] = ['principal', 'tenant', 'service']

/** Checks a command's `idempotencyScope`. @throws HF_DECLARATION_INVALID */
export function checkIdempotencyScope(
  scope: string | undefined,
  idempotencyKey: unknown,
  { hasPrincipal }: { readonly hasPrincipal: boolean },
): void {
  if (scope === undefined) return
  assertOneOf('command', 'idempotencyScope', scope, IDEMPOTENCY_SCOPES)
  if (scope === 'principal' || typeof idempotencyKey === 'function') return
  if (scope === 'service' && idempotencyKey !== undefined && !hasPrincipal) return
  throw invalidDeclaration(
    'command',
    `idempotencyScope '${scope}' needs an idempotencyKey function. ` +
      'A key that a caller chooses is never shared between users',
  )
}
