/**
 * Injects faults into the requests between the services of `holdfast dev`.
 *
 * A fault acts on the network, below all policies, so that retries, deadlines and circuit breakers
 * react as they would in production. This module is not in the runtime package, and the admin API
 * has no method for it.
 */
import {
  type Config,
  edgeOperations,
  EVENTS_PATH,
  header,
  HoldfastError,
  isThirdParty,
  type Network,
  type OutgoingRequest,
  sleep,
  type System,
  type WireResponse,
  type World,
  ROUTE_PARAMETER,
} from 'holdfast/internal'
import type { Fault } from './api.ts'

/** Recognizes the requests of one call edge, or of all events between two services. */
interface Target {
  readonly caller: string
  readonly matches: (origin: string, request: OutgoingRequest) => boolean
}

/** No request has a longer deadline. */
const WAIT_MS_MAX = 60_000

/** The faults of one process, by edge. */
export class FaultInjector {
  readonly #world: Pick<World, 'timers' | 'random'>
  readonly #targets: ReadonlyMap<string, Target>
  readonly #faults = new Map<string, { readonly fault: Fault; readonly ended: AbortController }>()

  constructor(system: System, config: Config, world: Pick<World, 'timers' | 'random'>) {
    this.#world = world
    const targets = [...callTargets(system, config), ...eventTargets(system, config)]
    this.#targets = new Map(targets.filter(([, { caller }]) => config.services.includes(caller)))
  }

  get size(): number {
    return this.#faults.size
  }

  /** Returns true if the requests of an edge pass through this process's network. */
  supports(edge: string): boolean {
    return this.#targets.has(keyOf(edge))
  }

  get(edge: string): Fault | null {
    return this.#faults.get(keyOf(edge))?.fault ?? null
  }

  set(edge: string, fault: Fault): void {
    this.clear(edge)
    this.#faults.set(keyOf(edge), { fault, ended: new AbortController() })
  }

  /** Removes the fault of one edge or of all, and releases the requests that it delays. */
  clear(edge?: string): void {
    for (const key of edge === undefined ? [...this.#faults.keys()] : [keyOf(edge)]) {
      this.#faults.get(key)?.ended.abort()
      this.#faults.delete(key)
    }
  }

  /** Returns a network that applies the faults. */
  readonly wrap = (network: Network): Network => ({
    listen: async (address, handler) => network.listen(address, handler),
    prepare: async () => network.prepare?.(),
    send: (origin, request) => {
      const send = (): Promise<WireResponse> => network.send(origin, request)
      const caller = request.headers[header.caller] ?? request.withheldHeaders?.[header.caller]
      for (const [key, { fault, ended }] of this.#faults) {
        const target = this.#targets.get(key)
        if (target === undefined || target.caller !== caller) continue
        if (target.matches(origin, request)) return this.#apply(fault, ended.signal, request, send)
      }
      return send()
    },
  })

  async #apply(
    fault: Fault,
    ended: AbortSignal,
    { signal }: OutgoingRequest,
    send: () => Promise<WireResponse>,
  ): Promise<WireResponse> {
    const { timers, random } = this.#world
    const wait = async (delayMs: number): Promise<void> =>
      sleep(timers, delayMs, AbortSignal.any([signal, ended])).catch(() => undefined)
    if (fault.kind === 'partition')
      throw new HoldfastError('HF_CALL_NOT_SENT', {
        detail: 'an injected fault partitions the edge',
      })
    if (fault.kind === 'latency') {
      await wait(fault.delayMs)
      if (!signal.aborted) return send()
      // On a slow network, a caller cannot know whether its request has arrived.
      throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'an injected fault delays the edge' })
    }
    const response = await send()
    if (random.float() >= fault.ratio) return response
    await wait(WAIT_MS_MAX)
    throw new HoldfastError('HF_CONNECTION_LOST', {
      detail: 'an injected fault dropped the response',
    })
  }
}

/** The events between two services travel in shared batches, so they share a fault. */
function keyOf(edge: string): string {
  return edge.split(':', 1)[0] ?? edge
}

function callTargets({ services, external }: System, config: Config): [string, Target][] {
  return services.flatMap(({ name: caller, uses }) =>
    uses.flatMap(edgeOperations).map(({ target, operation }): [string, Target] => {
      const path = `/${target}/${operation.name}`
      const matches: Target['matches'] = isThirdParty({ external }, target)
        ? matchExternal(
            operation.http ?? { route: `POST /${target}/${operation.name}` },
            config.endpoints.get(target),
          )
        : (_origin, request) => request.callee === target && request.path === path
      return [`${caller}>${target}.${operation.name}`, { caller, matches }]
    }),
  )
}

/** A request to an external service does not name its callee, so it is matched by its route. */
function matchExternal(
  { route, basePath = '' }: { readonly route: string; readonly basePath?: string },
  endpoint: ReturnType<Config['endpoints']['get']>,
): Target['matches'] {
  const [routeMethod, routePath = ''] = route.split(' ', 2)
  const source = routePath
    .replaceAll(/[.*+?^${}()|[\]]/g, '\\$&')
    .replaceAll(ROUTE_PARAMETER, (_: string, name?: string) => (name === undefined ? ':' : '[^/]+'))
  const pattern = new RegExp(`^${source}(?:\\?|$)`)
  return (origin, { callee, method, path }) => {
    const url = `${origin}${path}`
    return (
      callee === undefined &&
      method === routeMethod &&
      (endpoint?.kind === 'origins' ? endpoint.origins : [origin])
        .map((address) => (address === origin ? `${origin}${basePath}` : address))
        .some((base) => url.startsWith(base) && pattern.test(url.slice(base.length)))
    )
  }
}

function eventTargets({ eventEdges }: System, { kafka, redisUrl }: Config): [string, Target][] {
  // A broker's client has its own connections.
  if ((kafka ?? redisUrl) !== undefined) return []
  return eventEdges
    .filter(({ topic }) => topic === undefined)
    .map(({ name, source, target }) => [
      name,
      {
        caller: source,
        matches: (_origin, { callee, path }) => callee === target && path === EVENTS_PATH,
      },
    ])
}
