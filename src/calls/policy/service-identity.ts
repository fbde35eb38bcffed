/**
 * Maps service names to the identities in their certificates, and back.
 *
 * Invariants:
 *   one-identity-per-service: `nameOf(id)` returns a name only if `idOf(name)` is exactly `id`, so a service has one
 *     identity and nothing is normalized.
 *
 * Rejected: wildcards, such as any namespace. Anyone who could create a namespace could then create
 * the identity of any service.
 */

/** The identities of a system's services and clients. */
export interface IdentityOptions {
  /**
   * The identity of every service, such as `spiffe://shop.example/ns/shop/sa/{service}`.
   * `{service}` stands for the name, and `{service:kebab}` for the name in the form that Kubernetes
   * requires: `cartItems` becomes `cart-items`.
   */
  readonly identity: string
  /** The identities that do not follow the pattern, by name. @defaultValue none */
  readonly identities?: Readonly<Record<string, string>> | undefined
}

const PLACEHOLDER = /\{service(?::kebab)?\}/
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/
const SPIFFE_ID = /^spiffe:\/\/[a-z0-9._-]+(?:\/(?!\.\.?(?:\/|$))[A-Za-z0-9._-]+)+$/
const DNS_NAME = /^[A-Za-z0-9-]+(?:\.[A-Za-z0-9-]+)+$/

/** Replaces the placeholders in an identity or a file path with a service's name. */
export function expandServiceName(pattern: string, name: string): string {
  const kebab = name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
  return pattern.replaceAll('{service}', () => name).replaceAll('{service:kebab}', () => kebab)
}

/** Returns true if the text contains a placeholder for the service's name. */
export function hasServicePlaceholder(text: string): boolean {
  return PLACEHOLDER.test(text)
}

/**
 * Describes what is wrong with the options, if anything. Identities are SPIFFE IDs, except in
 * Linkerd, where they are DNS names.
 */
export function describeInvalidIdentities(
  { identity, identities = {} }: IdentityOptions,
  form: 'spiffe' | 'dns',
): string | undefined {
  const [syntax, example] =
    form === 'spiffe'
      ? [SPIFFE_ID, 'spiffe://shop.example/ns/shop/sa/{service}']
      : [DNS_NAME, '{service}.shop.serviceaccount.identity.linkerd.cluster.local']
  const isTrustDomainFixed = !/^spiffe:\/\/[^/]*\{/.test(identity)
  const isPattern = hasServicePlaceholder(identity) && isTrustDomainFixed
  if (!isPattern || !syntax.test(expandServiceName(identity, 'name')))
    return `the identity pattern must look like ${example}, not '${identity.slice(0, 200)}'`
  const ids = Object.values(identities)
  const invalid = ids.find((id, index) => !syntax.test(id) || ids.indexOf(id) !== index)
  return invalid === undefined
    ? undefined
    : `the identity '${invalid.slice(0, 200)}' is invalid or belongs to two services`
}

/** Converts between names and identities. The options must be valid. */
export class ServiceIdentities {
  readonly #pattern: string
  readonly #matcher: RegExp
  readonly #isKebab: boolean
  readonly #idByName: ReadonlyMap<string, string>
  readonly #nameById: ReadonlyMap<string, string>

  constructor({ identity, identities = {} }: IdentityOptions) {
    this.#pattern = identity
    this.#isKebab = PLACEHOLDER.exec(identity)?.[0] === '{service:kebab}'
    const literals = identity.split(PLACEHOLDER).map((part) => part.replaceAll('.', '\\.'))
    this.#matcher = new RegExp(`^${literals.join('([\\w.-]{1,128})')}$`)
    this.#idByName = new Map(Object.entries(identities))
    this.#nameById = new Map(Object.entries(identities).map(([name, id]) => [id, name]))
  }

  /** Returns the identity that the named service must have. */
  idOf(name: string): string {
    return this.#idByName.get(name) ?? expandServiceName(this.#pattern, name)
  }

  /** Returns the name that has this identity, or `undefined` if it is not one of this system. */
  nameOf(id: string): string | undefined {
    const found = this.#matcher.exec(id)?.[1] ?? ''
    const name =
      this.#nameById.get(id) ??
      (this.#isKebab ? found.replaceAll(/-[a-z]/g, (pair) => pair.slice(1).toUpperCase()) : found)
    return NAME.test(name) && this.idOf(name) === id ? name : undefined
  }
}
