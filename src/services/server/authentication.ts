/**
 * The authentication state of one service: its authenticators, and what bounds the cost of invalid
 * credentials.
 *
 * Checking a credential costs a signature check or a query, so each client address has a budget of
 * failures. An address can be shared by many users, so credentials that were valid recently are
 * exempt from the budget. They are still verified on every request.
 *
 * Invariants:
 *   only-credential-hashes-are-kept: Only a hash of a credential outlives its request.
 *   verification-has-an-address-budget: Once an address has used its budget, its unknown credentials are not verified.
 *   every-credential-is-verified: A valid credential neither hides an invalid one in the same request nor saves its
 *     cost.
 */
import { hash as digest } from 'node:crypto'
import { isCrossOrigin, readCredential } from '../auth/credential.ts'
import { ownerOf, parsePrincipal } from '../../core/runtime/principal.ts'
import { redactError } from '../auth/redact-error.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { useOf } from '../../core/runtime/use.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import {
  type Authenticator,
  type CredentialContext,
  Unverified,
  type Verifier,
} from '../model/authenticator.ts'
import type { Principal } from '../../core/model/principal.ts'
import { type AddressRange, isInRanges } from '../../core/http/client-address.ts'
import { RateLimiter } from '../../core/runtime/rate-limit.ts'
import type { IncomingRequest } from '../../core/base/world/network.ts'
import { reportError } from '../../core/telemetry/report-error.ts'

/** The failed authentications that one client address may cause. */
export const FAILURE_BUDGET = { perSecond: 10, burst: 100 } as const

const REMEMBERED_MAX = 10_000
const CREDENTIAL_CHARS_MAX = 8_192
/** A shorter credential could be part of a principal by coincidence. */
const SECRET_CHARS_MIN = 16

interface Presented extends Verifier, Pick<Authenticator, 'kind' | 'securityScheme'> {
  readonly credential: string
}

/** The credentials of one request. */
export interface PresentedCredentials {
  readonly presented: readonly Presented[]
  readonly hash: string
}

interface Verdict {
  readonly result: Principal | Unverified | undefined
  readonly hasUnknownSession: boolean
}

type Lookup = Omit<CredentialContext, 'credential' | 'use'>

/** Returns the name under which a principal's requests are counted. */
export function accountOfPrincipal(principal: Principal): string {
  return `user:${ownerOf(principal)}`
}

/** Authenticates the requests of one service. */
export class Authentication {
  readonly #serviceContext: ServiceContext
  readonly #failures = new RateLimiter(FAILURE_BUDGET)
  /** The accounts of recently valid credentials by their hash, least recently used first. */
  readonly #accounts = new Map<string, string>()
  #verifiers: readonly (Authenticator & Verifier)[] | undefined

  constructor(serviceContext: ServiceContext) {
    this.#serviceContext = serviceContext
  }

  /** Starts the authenticators, unless they have started. @throws HF_CONFIG_INVALID */
  start(): readonly (Authenticator & Verifier)[] {
    if (this.#verifiers !== undefined) return this.#verifiers
    const { service, world, environment = {} } = this.#serviceContext
    const report = (error: HoldfastError): void =>
      reportError(this.#serviceContext, 'authentication', error)
    this.#verifiers = service.authenticators.map((each) => ({
      ...each,
      ...each.start({ world, environment, report, use: useOf(this.#serviceContext) }),
    }))
    return this.#verifiers
  }

  /** Returns the other origins whose pages may send commands, according to `sessionCookie`. */
  trustedOrigins(): readonly string[] {
    return this.start().flatMap(({ trustedOrigins = [] }) => trustedOrigins)
  }

  /** Returns the credentials of a request, or `undefined` if it has none. */
  find({ headers, applicationUser }: IncomingRequest): PresentedCredentials | undefined {
    const presented = this.start().flatMap((verifier) => {
      const credential =
        verifier.kind === 'applicationUser'
          ? applicationUser
          : readCredential(verifier.securityScheme, headers)
      return credential === undefined ? [] : { credential, ...verifier }
    })
    if (presented.length === 0) return undefined
    const text = JSON.stringify(presented.map(({ kind, credential }) => [kind, credential]))
    return { presented, hash: digest('sha256', text, 'base64') }
  }

  /** Returns the account that these credentials belonged to when they were last verified. */
  recall({ hash }: PresentedCredentials): string | undefined {
    return this.#accounts.get(hash)
  }

  /**
   * Returns how long an address must wait before it may present unknown credentials
   * (verification-has-an-address-budget).
   */
  blockedMs(address: string): number {
    return this.#failures.waitMs(address, this.#serviceContext.world.clock.monotonicMs())
  }

  /**
   * Returns the principal, the reason for a rejection, or `undefined` if the request has only an
   * unknown session.
   *
   * @throws the redacted error of an authenticator.
   */
  async verify(
    { presented, hash }: PresentedCredentials,
    address: string,
    lookup: Lookup,
  ): Promise<Principal | Unverified | undefined> {
    const verdict = await this.#verifyAll(presented, lookup).catch((error: unknown) => {
      // A malformed credential can make an authenticator throw, but a known one is not to blame.
      if (!this.#accounts.has(hash)) this.#recordFailure(address)
      throw error
    })
    const { result, hasUnknownSession } = verdict
    if (result instanceof Unverified && result.kind === 'unavailable') return result
    const isRepeated = this.#accounts.delete(hash)
    if (result === undefined || result instanceof Unverified) this.#recordFailure(address)
    else {
      // A browser repeats an expired cookie with every request, but only a new one can be a guess.
      if (hasUnknownSession && !isRepeated) this.#recordFailure(address)
      this.#remember(hash, result)
    }
    return result
  }

  #recordFailure(address: string): void {
    this.#failures.take(address, this.#serviceContext.world.clock.monotonicMs())
  }

  #remember(hash: string, principal: Principal): void {
    this.#accounts.set(hash, accountOfPrincipal(principal))
    const [oldest = ''] = this.#accounts.keys()
    if (this.#accounts.size > REMEMBERED_MAX) this.#accounts.delete(oldest)
  }

  /**
   * The first valid credential gives the principal, unless a token or key is rejected (every-credential-is-verified).
   */
  async #verifyAll(presented: readonly Presented[], lookup: Lookup): Promise<Verdict> {
    let principal: Principal | undefined
    let hasUnknownSession = false
    for (const readers of Map.groupBy(presented, locationOf).values()) {
      const isSession = readers.every(({ kind }) => kind === 'sessionCookie')
      if (isSession && principal !== undefined) continue
      const result = await this.#verifyAny(readers, lookup)
      if (result instanceof Unverified) return { result, hasUnknownSession }
      hasUnknownSession ||= result === undefined
      principal ??= result
    }
    return { result: principal, hasUnknownSession }
  }

  /** Checks one credential with the authenticators that read it, such as those of two issuers. */
  async #verifyAny(
    presented: readonly Presented[],
    lookup: Lookup,
  ): Promise<Principal | Unverified | undefined> {
    let rejection: Unverified | undefined
    for (const each of presented) {
      const result = await this.#verifyOne(each, lookup)
      if (!(result instanceof Unverified)) return result
      if (each.kind === 'sessionCookie') continue
      if (rejection === undefined || result.kind === 'unavailable') rejection = result
    }
    return rejection
  }

  async #verifyOne(presented: Presented, lookup: Lookup): Promise<Principal | Unverified> {
    const { kind, credential, verify } = presented
    const schema = this.#serviceContext.service.contract['~contract'].principal
    assert(schema !== undefined, 'a service with an authenticator declares a principal')
    if (credential.length > CREDENTIAL_CHARS_MAX)
      return new Unverified('invalid', `the credential has over ${CREDENTIAL_CHARS_MAX} characters`)
    let found: unknown
    try {
      found = await verify({ ...lookup, credential, use: useOf(this.#serviceContext) })
    } catch (error) {
      throw redactError(error)
    }
    if (found instanceof Unverified) return found
    if (typeof found !== 'object' || found === null)
      return new Unverified('invalid', 'the credential is not valid')
    const parsed = await parsePrincipal(schema, found)
    if ('problem' in parsed)
      return new Unverified('invalid', `the credential's principal is invalid: ${parsed.problem}`)
    const isIdentity = kind === 'gatewayHeader' || kind === 'applicationUser'
    const isSecret = !isIdentity && credential.length >= SECRET_CHARS_MIN
    if (isSecret && JSON.stringify(parsed.principal).includes(credential)) throw leakError()
    return parsed.principal
  }
}

/** Names the header or cookie that holds a credential. */
function locationOf({ securityScheme: scheme }: Presented): string {
  return scheme.type === 'http' ? 'header authorization' : `${scheme.in} ${scheme.name}`
}

function leakError(): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: 'the principal contains the credential, which would travel with calls and events',
    fix: "Remove it from the result of `toPrincipal` or from the contract's `principal` schema.",
  })
}

/** Returns true if a command with these credentials may be a cross-site request forgery. */
export function mayBeForged(
  { presented }: PresentedCredentials,
  request: IncomingRequest,
  corsOrigins: readonly string[],
): boolean {
  return presented.some(
    (each) =>
      mayBeCookie(each, request) &&
      isCrossOrigin(request, [...(each.trustedOrigins ?? []), ...corsOrigins]),
  )
}

/** An application that received no token or header must have found its user some other way. */
function mayBeCookie(
  { kind, securityScheme: scheme }: Presented,
  { headers }: IncomingRequest,
): boolean {
  if (scheme.type === 'apiKey' && scheme.in === 'cookie') return true
  return kind === 'applicationUser' && readCredential(scheme, headers) === undefined
}

/** Returns true if a gateway's header was sent by anything but a trusted proxy. */
export function isSpoofed(
  { presented }: PresentedCredentials,
  { remoteAddress }: IncomingRequest,
  trustedProxies: readonly AddressRange[],
): boolean {
  const hasGatewayHeader = presented.some(({ kind }) => kind === 'gatewayHeader')
  return hasGatewayHeader && !isInRanges(remoteAddress, trustedProxies)
}
