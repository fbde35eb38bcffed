/**
 * The operations of a system's contracts that a generated workload calls.
 */
import {
  isRawRoute,
  edgeOperations,
  encodePrincipal,
  header,
  ROUTE_PARAMETER,
  schemeName,
  type Service,
  type System,
  withBasePath,
} from 'holdfast/internal'
import { asObject, type CallableOperation } from '../../codegen/index.ts'
import { toJsonSchema } from '../../map/index.ts'
import { signWebhook } from '../cluster/public-http.ts'
import { toDelivery } from '../cluster/publish.ts'
import { EPOCH_MS } from '../kernel/process.ts'
import type { RawRequest } from '../cluster/workload.ts'
import { toText, withQuery } from './encode.ts'
import type { Endpoint, Sender } from './step.ts'

const JSON_HEADERS = { 'content-type': 'application/json' }

/** Lists the commands and queries of all services. */
export function listContractEndpoints(system: System): readonly Endpoint[] {
  return system.services.flatMap((service) =>
    listCallable(service).map((operation) => toEndpoint(system, service, operation)),
  )
}

/** Lists an endpoint for each subscription to a topic that another program writes. */
export function listTopicEndpoints({ services }: System): readonly Endpoint[] {
  return services.flatMap(({ name: service, subscriptions }) =>
    subscriptions
      .filter(({ event }) => event.topic !== undefined)
      .map(({ event }): Endpoint => {
        const schema = toJsonSchema(event.payload, 'input') ?? {}
        return {
          name: `${service}<${event.contract}.${event.name}`,
          service,
          route: `POST /${event.name}`,
          isQuery: false,
          access: 'open',
          isDeclared: true,
          hasIdempotencyKey: true,
          isOrdered: true,
          schema,
          document: schema,
          encode: (value, { idempotencyKey: position }) =>
            toDelivery(event, { value }, { position, atMs: EPOCH_MS, target: service }),
        }
      }),
  )
}

/**
 * Lists the operations that only other services call. A workload reaches them through those
 * services, because a direct call could break an assumption that every real caller keeps.
 */
export function listInternalOperations({ services, clients }: System): ReadonlySet<string> {
  const [ofServices, ofClients] = [services, clients].map((callers) =>
    callers.flatMap(({ name, uses }) =>
      uses
        .flatMap(edgeOperations)
        .filter(({ target }) => target !== name)
        .map(({ target, operation }) => `${target}.${operation.name}`),
    ),
  )
  const internal = services.flatMap(listCallable).flatMap((operation) => {
    const name = `${operation.contract}.${operation.name}`
    if (operation.http !== undefined || ofClients?.includes(name)) return []
    const isCompensation = operation.kind === 'command' && operation.compensates !== undefined
    return isCompensation || ofServices?.includes(name) ? [name] : []
  })
  return new Set(internal)
}

function listCallable({ contract }: Service): readonly CallableOperation[] {
  const calls = Object.values(contract['~contract'].operations).filter(
    (each) => each.kind !== 'event',
  )
  // A raw route has no schema from which to generate requests.
  return calls.filter((each) => !isRawRoute(each))
}

function toEndpoint(system: System, service: Service, operation: CallableOperation): Endpoint {
  const { name, http } = operation
  const schema = toJsonSchema(operation.input, 'input') ?? {}
  const key = operation.kind === 'command' ? operation.idempotencyKey : undefined
  const ownRoute = `POST /${service.name}/${name}`
  const route = http === undefined ? ownRoute : withBasePath(http.route, system.http.basePath)
  return {
    name: `${service.name}.${name}`,
    service: service.name,
    route,
    isQuery: operation.kind === 'query',
    access: http === undefined || service.authorize[name] === 'anyone' ? 'open' : 'restricted',
    isDeclared: true,
    hasIdempotencyKey: key !== undefined,
    keyOf: typeof key === 'function' ? (input) => tryKey(key, input) : undefined,
    schema,
    document: schema,
    encode: (input, sender) => {
      const request = usesPublicRoute(operation, sender)
        ? encodePublic({ service, operation, route }, input, sender)
        : encodeInternal(operation, input, sender)
      const keyHeader = key === 'from-caller' && { [header.key]: sender.idempotencyKey }
      return { ...request, headers: { ...keyHeader, ...request.headers } }
    },
  }
}

function tryKey(keyOf: (input: never) => string, input: unknown): string | undefined {
  try {
    // The input has not been parsed, so the function fails if it needs a transformed value.
    return keyOf(input as never)
  } catch {
    return undefined
  }
}

/** The internal route takes any principal, whereas the claims that would produce it are unknown. */
function usesPublicRoute(operation: CallableOperation, { session }: Sender): boolean {
  const { http } = operation
  if (http === undefined || typeof http.webhook?.scheme === 'function') return false
  if ((http.webhook ?? http.upload) !== undefined || 'streaming' in operation) return true
  return session?.principal === undefined || session.hasCredentials
}

function encodeInternal(
  operation: CallableOperation,
  input: unknown,
  { session }: Sender,
): RawRequest {
  const principal = operation.acceptsPrincipal && session?.principal
  return {
    method: 'POST',
    path: `/${operation.contract}/${operation.name}`,
    headers: {
      ...JSON_HEADERS,
      ...(principal && {
        [header.principal]: encodePrincipal(principal),
        [header.authorize]: 'true',
      }),
    },
    body: JSON.stringify(input),
  }
}

/** Returns the headers that authenticate a user on a public route. */
export function authenticate(
  service: Service,
  { session, token }: Sender,
): Readonly<Record<string, string>> {
  const prefix = `${schemeName(service.authenticators)} `
  if (session?.hasCredentials === true) return session.toHeaders(['authorization', prefix])
  const principal = session?.principal
  return principal === undefined
    ? {}
    : { authorization: prefix + token({ ...principal, sub: principal.id }) }
}

function encodePublic(
  target: {
    readonly service: Service
    readonly operation: CallableOperation
    readonly route: string
  },
  input: unknown,
  sender: Sender,
): RawRequest {
  const { headers: bound = {}, cookies = {}, upload, webhook } = target.operation.http ?? {}
  const rest = { ...asObject(input) }
  const take = (field: string): string => {
    const text = toText(rest[field])
    delete rest[field]
    return text
  }
  const [method = '', pattern = ''] = target.route.split(' ')
  const path = pattern.replaceAll(ROUTE_PARAMETER, (_, field?: string) =>
    field === undefined ? ':' : encodeURIComponent(take(field)),
  )
  const headers = { ...authenticate(target.service, sender) }
  for (const [field, name = ''] of Object.entries(bound))
    if (field in rest) headers[name] = take(field)
  for (const [field, name = ''] of Object.entries(cookies))
    if (field in rest)
      headers['cookie'] = [headers['cookie'] ?? [], `${name}=${take(field)}`].flat().join('; ')
  if (method === 'GET') return { method, path: withQuery(path, rest), headers }
  if (upload !== undefined) {
    headers['content-type'] = upload.contentTypes?.[0]?.replace('*', 'example') ?? 'text/plain'
    return { method, path: withQuery(path, rest), headers, body: '1' }
  }
  const body = JSON.stringify(asObject(input) === input ? rest : input)
  const signature =
    typeof webhook?.scheme === 'string' &&
    signWebhook(webhook.scheme, { id: sender.idempotencyKey, body })
  return { method, path, headers: { ...JSON_HEADERS, ...headers, ...signature }, body }
}
