/**
 * The credentials of one user of a generated workload.
 */
import type { AnyPrincipal } from 'holdfast/internal'
import { toWords } from '../checks/data/names.ts'
import type { Reply } from './reply.ts'
import { listLeaves } from './json-leaves.ts'

/** A user as whom generated requests are sent. */
export interface GeneratedUser {
  /** The principal that Holdfast services receive. */
  readonly principal?: AnyPrincipal
  /** Headers for every request, such as `Authorization`. They take precedence over `principal`. */
  readonly headers?: Readonly<Record<string, string>>
}

/** Where a request carries its token, such as `['authorization', 'Bearer ']`. */
export type TokenHeader = readonly [name: string, prefix: string]

/** The password of every generated and recorded user. It passes the usual rules. */
export const PASSWORD = 'Simulated1!pass'

const TOKEN_CHARS_MIN = 8
const CSRF = /[cx]srf/i

/** Returns the access token in the body of a response. */
export function findToken(body: unknown): string | undefined {
  const found = listLeaves(body).find(([path, value]) => {
    const name = toWords(path.join('_'))
    const isToken = /(?:^|_)(?:token|jwt)$/.test(name) && !/refresh|[cx]srf|page|next/.test(name)
    return isToken && String(value).length >= TOKEN_CHARS_MIN
  })
  return found && String(found[1]).replace(/^Bearer /, '')
}

/** Keeps the cookies and the token that a user has received, as a browser application does. */
export class Session {
  readonly principal: AnyPrincipal | undefined
  readonly #headers: GeneratedUser['headers']
  #cookies: Readonly<Record<string, string>> = {}
  #token: string | undefined
  #csrfToken: string | undefined

  constructor({ principal, headers }: GeneratedUser = {}) {
    this.principal = principal
    this.#headers = headers
  }

  get hasCredentials(): boolean {
    return (this.#headers ?? this.#token ?? Object.keys(this.#cookies)[0]) !== undefined
  }

  /** Only a step that signs in sets the token. Other responses can have tokens for other purposes. */
  receive({ cookies, body, kind }: Reply, { isSignIn }: { readonly isSignIn: boolean }): void {
    if (isSignIn || this.hasCredentials) this.#cookies = { ...this.#cookies, ...cookies }
    if (isSignIn && kind === 'ok') this.#token = findToken(body) ?? this.#token
    const [, csrf] = listLeaves({ body, cookies }).find(([path]) => CSRF.test(path.join())) ?? []
    if (isSignIn && csrf !== undefined) this.#csrfToken = String(csrf)
  }

  /** Returns the headers that authenticate a request. */
  toHeaders([name, prefix]: TokenHeader): Readonly<Record<string, string>> {
    const cookies = Object.entries(this.#cookies).filter(([, value]) => value !== '')
    return {
      ...(cookies.length > 0 && { cookie: cookies.map((pair) => pair.join('=')).join('; ') }),
      ...(this.#token !== undefined && { [name]: prefix + this.#token }),
      ...(this.#csrfToken && { 'x-csrf-token': this.#csrfToken, 'x-xsrf-token': this.#csrfToken }),
      ...this.#headers,
    }
  }
}
