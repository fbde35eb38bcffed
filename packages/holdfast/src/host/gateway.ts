/**
 * The public door of a system in one process: finds the service whose contract declares the route.
 *
 * Invariants:
 *   G1. It changes nothing about a request.
 *   G2. Operations without an `http` route are not public, and neither are events: the service is asked as by a
 *       stranger, for to neighbours the same path may mean something else.
 */
import { type Router, router } from '../rpc/index.ts'
import type { Service, System } from '../model/index.ts'
import type { WireHandler, WireResponse } from '../world/index.ts'
import type { ServiceHost } from './host.ts'

/** The handler of the public port. */
export function gateway(
  system: Pick<System, 'name' | 'services'>,
  hosts: ReadonlyMap<string, ServiceHost>,
): WireHandler {
  const routes = publicRoutes(system)
  const doors = system.services.map((service) => ({ service, find: router(service, 'stranger') }))
  return async (request) => {
    const path = request.path.split('?', 1)[0] ?? '/'
    if (path === '/livez') return json(200, { alive: true })
    if (path === '/readyz') return readiness(system, hosts)
    if (path === '/') return json(200, { system: system.name, routes })
    const found = serviceAt(doors, request.method, path)
    if (found === undefined) return unknown(request.method, path, routes)
    return hosts.get(found.name)?.handleStranger(request) ?? json(503, { starting: true })
  }
}

/** A service, and what of it the world may ask for. */
interface Door {
  readonly service: Service
  readonly find: Router
}

/** Who has an operation there, with the fewest parameters in its path; or else who knows the path. */
function serviceAt(doors: readonly Door[], method: string, path: string): Service | undefined {
  const found = doors.map(({ service, find }) => ({ service, route: find(method, path) }))
  const [asked] = found
    .flatMap(({ service, route }) =>
      route.kind === 'operation' ? [{ service, fields: Object.keys(route.params).length }] : [],
    )
    .toSorted((one, other) => one.fields - other.fields)
  return (asked ?? found.find(({ route }) => route.kind === 'other method'))?.service
}

/** `POST /orders`, and all others that the world may use. */
function publicRoutes(system: Pick<System, 'services'>): readonly string[] {
  return system.services.flatMap(({ contract }) =>
    Object.values(contract['~contract'].operations).flatMap((operation) =>
      operation.kind === 'event' || operation.http === undefined ? [] : [operation.http.route],
    ),
  )
}

async function readiness(
  system: Pick<System, 'services'>,
  hosts: ReadonlyMap<string, ServiceHost>,
): Promise<WireResponse> {
  const entries = await Promise.all(
    system.services.map(
      async ({ name }) => [name, await hosts.get(name)?.health.readiness()] as const,
    ),
  )
  const ready = entries.every(([, each]) => each?.ready === true)
  return json(ready ? 200 : 503, { ready, services: Object.fromEntries(entries) })
}

const GIVE_A_ROUTE =
  "No operation has a public route yet. Give it one in its contract: `http: { route: 'POST /orders' }`."

function unknown(method: string, path: string, routes: readonly string[]): WireResponse {
  const problem = {
    type: 'urn:holdfast:error:HF_OPERATION_UNKNOWN',
    title: 'no such operation',
    status: 404,
    code: 'HF_OPERATION_UNKNOWN',
    effect: 'none',
    detail: `${method} ${path.slice(0, 200)} is not a public route`,
    fix: routes.length === 0 ? GIVE_A_ROUTE : `Public routes: ${routes.join(', ')}.`,
  }
  return { ...json(404, problem), headers: { 'content-type': 'application/problem+json' } }
}

function json(status: number, value: unknown): WireResponse {
  return {
    status,
    headers: { 'content-type': 'application/json', 'cache-control': 'no-store' },
    body: new TextEncoder().encode(JSON.stringify(value)),
  }
}
