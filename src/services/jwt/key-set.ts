/**
 * The signing keys of a token issuer, fetched from its JWKS URL through the `World`.
 *
 * Invariants:
 *   key-fetches-are-rate-limited: At most one fetch is in flight, and fetches start at least `COOLDOWN_MS` apart (or
 *     `FIRST_COOLDOWN_MS` until one has succeeded), whatever key IDs clients send.
 *   failed-fetch-keeps-the-keys: A failed fetch keeps the previous keys, however old they are.
 *   successful-fetch-replaces-all-keys: A successful fetch replaces all keys, so a removed key stops working.
 *
 * Rejected: `createRemoteJWKSet` from jose, which uses the real clock and rejects all tokens when
 * its cache expires during an outage.
 */
import type { JSONWebKeySet, JWTVerifyGetKey } from 'jose'
import { JWKSNoMatchingKey } from 'jose/errors'
import { createLocalJWKSet } from 'jose/jwks/local'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { AuthenticatorHost } from '../model/authenticator.ts'
import { parseJson } from '../../core/model/serialization/json.ts'
import { withDeadline } from '../../core/base/world/wait.ts'

const MAX_AGE_MS = 300_000
const COOLDOWN_MS = 10_000
const FIRST_COOLDOWN_MS = 1_000
const FETCH_TIMEOUT_MS = 3_000
/** How long a request waits for a refresh before it uses the old keys. */
const REFRESH_WAIT_MS = 500
const RESPONSE_BYTES_MAX = 262_144

/** Thrown if a token's key is unknown and the issuer cannot be asked for it. */
export class KeysUnavailable extends Error {}

/** Parses a JWKS document. @throws if it is not one. */
export function parseKeySet(bytes: Uint8Array): JWTVerifyGetKey {
  // jose checks the shape of the document.
  return createLocalJWKSet(parseJson(bytes) as JSONWebKeySet)
}

/** Caches the keys at one URL. */
export class RemoteKeySet {
  readonly #url: URL
  readonly #host: AuthenticatorHost
  #keys: JWTVerifyGetKey | undefined
  #fetchedAtMs = -Infinity
  #attemptedAtMs = -Infinity
  #hasFailed = false
  #fetching: Promise<void> | undefined

  constructor(url: URL, host: AuthenticatorHost) {
    this.#url = url
    this.#host = host
  }

  /** Returns the key for a token. @throws KeysUnavailable, or an error of jose. */
  async find(...token: Parameters<JWTVerifyGetKey>): Promise<Awaited<ReturnType<JWTVerifyGetKey>>> {
    if (this.#keys !== undefined && this.#nowMs() - this.#fetchedAtMs >= MAX_AGE_MS)
      await this.#refreshBriefly()
    try {
      if (this.#keys !== undefined) return await this.#keys(...token)
    } catch (error) {
      if (!(error instanceof JWKSNoMatchingKey)) throw error
    }
    await this.#refresh()
    if (this.#keys === undefined || this.#hasFailed) throw new KeysUnavailable()
    return this.#keys(...token)
  }

  async #refreshBriefly(): Promise<void> {
    const refreshed = this.#refresh()
    // During an outage, waiting would only slow every request down.
    if (refreshed === undefined || this.#hasFailed) return
    const { promise: waited, resolve } = Promise.withResolvers<void>()
    const remainingMs = this.#attemptedAtMs + REFRESH_WAIT_MS - this.#nowMs()
    const cancel = this.#host.world.timers.after(Math.max(0, remainingMs), resolve)
    await Promise.race([refreshed, waited])
    cancel()
  }

  /** Returns the fetch in flight, after starting one if `key-fetches-are-rate-limited` allows it. It never rejects. */
  #refresh(): Promise<void> | undefined {
    const cooldownMs = this.#keys === undefined ? FIRST_COOLDOWN_MS : COOLDOWN_MS
    if (this.#fetching === undefined && this.#nowMs() - this.#attemptedAtMs >= cooldownMs) {
      this.#attemptedAtMs = this.#nowMs()
      this.#fetching = this.#fetch().finally(() => {
        this.#fetching = undefined
      })
    }
    return this.#fetching
  }

  async #fetch(): Promise<void> {
    const { network, timers } = this.#host.world
    const { origin, pathname, search } = this.#url
    const timed = withDeadline(timers, FETCH_TIMEOUT_MS, () => new Error('the fetch timed out'))
    try {
      const { status, body } = await network.send(origin, {
        method: 'GET',
        path: pathname + search,
        headers: { accept: 'application/json', 'user-agent': 'holdfast' },
        body: undefined,
        signal: timed.signal,
        responseBytesMax: RESPONSE_BYTES_MAX,
      })
      if (status !== 200) return this.#recordFailure(`the status was ${status}`)
      this.#keys = parseKeySet(body)
      this.#fetchedAtMs = this.#nowMs()
      this.#hasFailed = false
    } catch (error) {
      const isNetworkError = isHoldfastError(error) && error.code !== 'HF_REQUEST_MALFORMED'
      this.#recordFailure(isNetworkError ? error.code : 'the response is not a JSON Web Key Set')
    } finally {
      timed.release()
    }
  }

  #recordFailure(reason: string): void {
    this.#hasFailed = true
    const { origin, pathname } = this.#url
    const detail = `cannot fetch the signing keys from ${origin}${pathname}: ${reason}`
    this.#host.report(new HoldfastError('HF_AUTHENTICATION_UNAVAILABLE', { detail }))
  }

  #nowMs(): number {
    return this.#host.world.clock.monotonicMs()
  }
}
