/**
 * Describes in OpenAPI how the services of a system authenticate, and what each route requires.
 */
import type { Service, System } from 'holdfast/internal'
import { type JsonObject, jsonEquals } from '../map/index.ts'

/** What decides who may call a service's operations. */
export type ServiceAccess = Pick<Service, 'contract' | 'authenticators' | 'authorize'>

type SecurityScheme = Service['authenticators'][number]['securityScheme']

/** The security of one system. */
export interface ApiSecurity {
  /** The Security Scheme Objects, by name. */
  readonly schemes: JsonObject
  /** Returns the Security Requirement Objects of an operation. Any one of them is sufficient. */
  requirementsOf(service: ServiceAccess, operation: string): readonly JsonObject[]
}

/** Names each distinct scheme after its kind: `jwt`, `apiKey`, `apiKey2` and so on. */
export function describeSecurity({ services }: System): ApiSecurity {
  const named: { readonly name: string; readonly kind: string; readonly scheme: SecurityScheme }[] =
    []
  const nameOf = (scheme: object): string | undefined =>
    named.find((each) => jsonEquals(each.scheme, scheme))?.name
  for (const { kind, securityScheme: scheme } of services.flatMap((each) => each.authenticators)) {
    if (nameOf(scheme) !== undefined) continue
    const count = named.filter((each) => each.kind === kind).length
    named.push({ name: count === 0 ? kind : `${kind}${count + 1}`, kind, scheme })
  }
  return {
    schemes: Object.fromEntries(named.map(({ name, scheme }) => [name, describeScheme(scheme)])),
    requirementsOf: (service, operation) => {
      if (!authenticates(service, operation)) return []
      const names = new Set(
        service.authenticators.flatMap((each) => nameOf(each.securityScheme) ?? []),
      )
      const anonymous = service.authorize[operation] === 'anyone' ? [{}] : []
      return [...anonymous, ...[...names].map((name) => ({ [name]: [] }))]
    },
  }
}

/** Tools support only registered HTTP schemes, so any other is described as a header. */
function describeScheme(scheme: SecurityScheme): object {
  if (scheme.type !== 'http' || scheme.scheme === 'bearer') return scheme
  const description = `Send \`${scheme.scheme} <token>\`.`
  return { type: 'apiKey', in: 'header', name: 'Authorization', description }
}

/** Describes the 401 and 403 responses that an operation can have, by status. */
export function describeDenials(
  service: ServiceAccess,
  operation: string,
): Readonly<Record<number, string>> {
  if (isWebhook(service, operation)) return { 401: 'The signature is missing, wrong or too old.' }
  if (!authenticates(service, operation)) return {}
  const rule = service.authorize[operation]
  return {
    401: rule === 'anyone' ? 'The credential is invalid.' : 'The credential is missing or invalid.',
    ...(typeof rule === 'function' ? { 403: 'The user may not make this request.' } : {}),
  }
}

function authenticates(service: ServiceAccess, operation: string): boolean {
  const hasRule = Object.hasOwn(service.authorize, operation)
  return hasRule && service.authenticators.length > 0 && !isWebhook(service, operation)
}

function isWebhook({ contract }: ServiceAccess, name: string): boolean {
  const operation = contract['~contract'].operations[name]
  return operation?.kind === 'command' && operation.http?.webhook !== undefined
}
