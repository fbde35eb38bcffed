/**
 * Runs the stubs of one run as simulated processes. A stub's state survives a crash of its process,
 * like data on disk.
 */
import { inspect } from 'node:util'
import {
  fnv1aString,
  HoldfastError,
  isThirdParty,
  type System,
  toEnvName,
  type WireHandler,
  type World,
} from 'holdfast/internal'
import {
  createStubMemory,
  isStub,
  loadStub,
  type ReadState,
  serveStub,
  serviceOf,
  type Stub,
  type StubMemory,
} from '../../stubs/index.ts'
import { never } from '../kernel/current-process.ts'
import type { Incarnation, ProcessMain } from '../kernel/process.ts'
import { toVendorName, toVendorServer, type Vendor, type Vendors } from './vendors.ts'

/** The context that a custom server receives each time it starts. */
export interface CustomServerContext {
  readonly name: string
  readonly world: World
  /**
   * Returns state that survives crashes. `initial` creates it on first use, and later calls return
   * the same object.
   */
  persistent<T>(name: string, initial: () => T): T
}

/**
 * Replaces an external service in the simulator with a server that acts on its own, for example a
 * provider that retries its webhooks in the background and resumes after a crash. For a service
 * that only responds to requests, use `stub`, which also runs in tests and in `holdfast dev`.
 *
 * The function runs each time the simulated process starts, and returns its request handler. Its
 * variables and timers are lost in a crash, except for what `persistent` returns. Nothing is checked
 * against the contract, and idempotency keys have no effect. If the function throws, the run fails.
 *
 * @example
 * const mailer: CustomServer = ({ persistent }) => {
 *   const queue = persistent('queue', () => new Array<string>())
 *   setInterval(() => console.log('sent', queue.splice(0)), 1_000)
 *   return { fetch: async (request) => Response.json({ id: queue.push(await request.text()) }) }
 * }
 */
export type CustomServer = (
  context: CustomServerContext,
) => WireHandler | { readonly fetch: (request: Request) => Response | Promise<Response> }

/** Stubs and custom servers by the name of the service that each replaces. */
export type Stubs = Readonly<Record<string, Stub | CustomServer>>

/** The port on which every simulated service listens. */
export const PORT = 80

/**
 * Adds the stubs that the system declares to the given ones, which take precedence.
 *
 * @throws HF_CONFIG_INVALID if a stub is listed under another name than its contract's, is not for
 *   one of `replaceable`, or cannot be loaded.
 */
export async function resolveStubs(
  system: System,
  given: Stubs = {},
  replaceable: readonly { readonly name: string }[] = system.external,
): Promise<Stubs> {
  const names = replaceable.map(({ name }) => name)
  for (const [name, each] of Object.entries(given)) {
    const service = isStub(each) ? serviceOf(each) : name
    if (service === name && names.includes(name)) continue
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: isStub(each)
        ? `\`stubs.${name}\` is a stub of '${service}'`
        : `\`stubs.${name}\` does not name an external service`,
      fix: `List each stub under the name of its contract. These services can have a stub: ${names.join(', ') || 'none'}.`,
    })
  }
  const declared = await Promise.all(
    system.external.map(async (each) => {
      const found = given[each.name] ?? (await loadStub(each))
      return found === undefined ? [] : [[each.name, found] as const]
    }),
  )
  return { ...given, ...Object.fromEntries(declared.flat()) }
}

/** Returns the `HOLDFAST_URL_<NAME>` variables, from which an SDK learns the address of a stub. */
export function stubVariables({ external }: System): Readonly<Record<string, string>> {
  return Object.fromEntries(
    external.map(({ name }) => [`HOLDFAST_URL_${toEnvName(name)}`, `http://${name}`]),
  )
}

type OnChange = (name: string, hashState: () => number) => void

/** The stubs of one run, and their state. */
export class RunningStubs {
  /** The name of the process that serves each address of a vendor. */
  readonly vendorHosts: Readonly<Record<string, string>>
  readonly #system: System
  readonly #stubs: Stubs
  readonly #onChange: OnChange
  readonly #memories = new Map<string, StubMemory>()
  readonly #vendors = new Map<string, Vendor>()
  #requests = 0

  /** `onChange` is called whenever the state of a stub may have changed. */
  constructor(system: System, stubs: Stubs | undefined, onChange: OnChange, vendors: Vendors = {}) {
    this.#system = system
    const servers = Object.entries(vendors).map(([address, create]) => {
      const name = toVendorName(address)
      return [name, toVendorServer(create, (vendor) => this.#vendors.set(name, vendor))] as const
    })
    this.vendorHosts = Object.fromEntries(
      Object.keys(vendors).map((each) => [each, toVendorName(each)]),
    )
    this.#stubs = { ...stubs, ...Object.fromEntries(servers) }
    this.#onChange = onChange
  }

  /** The number of requests that the stubs have handled. */
  get requests(): number {
    return this.#requests
  }

  readonly state: ReadState = <State>(declared: Stub<State>): State => {
    const name = serviceOf(declared)
    const running = this.#stubs[name]
    // Stubs match by name, because a module can be evaluated more than once. The caller vouches for
    // the type.
    if (isStub(running)) return this.#memoryOf(running).state as State
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `'${name}' has no state, because no result of \`stub\` replaces it`,
      fix: `Pass the stub as \`stubs: { ${name}: … }\`.`,
    })
  }

  /** Returns the name under which the scenario lists the vendor or the stub that a process serves. */
  addressOf(name: string): string {
    return Object.keys(this.vendorHosts).find((each) => this.vendorHosts[each] === name) ?? name
  }

  /** Returns the `state` of the vendor at an address. */
  readVendorState(address: string): unknown {
    const state = this.#vendors.get(toVendorName(address))?.state
    if (state !== undefined) return state
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the scenario has no vendor '${address}' with a \`state\``,
      fix: 'List it in `vendors`, with a function that returns `{ state, fetch }`.',
    })
  }

  /** Returns a hash of a stub's state, or `undefined` if it has none. */
  hashState(name: string): number | undefined {
    const memory = this.#memories.get(name) ?? this.#vendors.get(name)
    return memory?.state === undefined ? undefined : hashState(memory)
  }

  /** Creates the main function of a stub. Each incarnation is added to `ready` once it listens. */
  createMain(name: string, ready: WeakSet<Incarnation>): ProcessMain {
    const stub = this.#stubs[name] ?? throwMissingStub(name)
    const persistent = createPersistentAccessor()
    return async (incarnation) => {
      const { world } = incarnation
      const created = isStub(stub)
        ? this.#serve(stub, incarnation)
        : stub({ name, world, persistent })
      const handler =
        typeof created === 'function' ? created : adaptFetchHandler(created.fetch, name)
      await world.network.listen({ host: name, port: PORT }, handler)
      ready.add(incarnation)
      await never()
    }
  }

  #serve(stub: Stub, incarnation: Incarnation): WireHandler {
    return serveStub(stub, {
      memory: this.#memoryOf(stub),
      isExternal: isThirdParty(this.#system, serviceOf(stub)),
      onError: (error) => incarnation.onUncaughtError(error),
      onHandled: () => {
        this.#requests += 1
        this.#onChange(serviceOf(stub), () => hashState(this.#memoryOf(stub)))
      },
    })
  }

  #memoryOf(stub: Stub): StubMemory {
    return this.#memories.getOrInsertComputed(serviceOf(stub), () => createStubMemory(stub))
  }
}

function hashState({ state }: { readonly state?: unknown }): number {
  return fnv1aString(inspect(state, { depth: null, maxArrayLength: null, maxStringLength: null }))
}

function throwMissingStub(name: string): never {
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the scenario has no stub for the external service '${name}'`,
    fix: `Declare one with \`external(${name}, { stub: url })\`, or pass it as \`stubs: { ${name}: … }\` (docs/services/stubs.md).`,
  })
}

function createPersistentAccessor(): CustomServerContext['persistent'] {
  const disk = new Map<string, unknown>()
  return <T>(key: string, initial: () => T): T => {
    if (!disk.has(key)) disk.set(key, initial())
    // Only this function writes to the map, and each key is used with a single type.
    return disk.get(key) as T
  }
}

/** The maximum size of a request body that a `fetch` handler accepts, in bytes. */
const BODY_BYTES_MAX = 16 * 1024 * 1024

/** Converts a web-standard `fetch` handler to a handler for the simulated network. */
export function adaptFetchHandler(
  handle: (request: Request) => Response | Promise<Response>,
  name: string,
): WireHandler {
  return async ({ method, path, headers, readBody, signal }) => {
    const hasBody = method !== 'GET' && method !== 'HEAD'
    const body = hasBody ? { body: Uint8Array.from(await readBody(BODY_BYTES_MAX)) } : {}
    const url = new URL(path, `http://${name}`)
    const response = await handle(new Request(url, { method, headers, signal, ...body }))
    return {
      status: response.status,
      headers: Object.fromEntries(response.headers),
      body: new Uint8Array(await response.arrayBuffer()),
    }
  }
}
