/**
 * Runs a stub for an external service as a simulated process.
 *
 * The stub's variables are lost when it crashes. State obtained from `persistent` survives, like
 * data on disk.
 */
import type { WireHandler, World } from 'holdfast/internal'
import { never } from '../current-process.ts'
import type { Incarnation, ProcessMain } from './process.ts'

/** The context that a stub receives each time it starts. */
export interface StubContext {
  readonly name: string
  readonly world: World
  /**
   * Returns state that survives crashes. `initial` creates it on first use, and later calls return
   * the same object.
   */
  persistent<T>(name: string, initial: () => T): T
}

/**
 * A stub for an external service. It returns either a wire-level handler or a web-standard `fetch`
 * handler.
 */
export type Stub = (
  context: StubContext,
) => WireHandler | { readonly fetch: (request: Request) => Response | Promise<Response> }

/** The port on which every simulated service listens. */
export const PORT = 80

/**
 * Creates the main function of a stub's process. Each incarnation is added to `ready` once it is
 * listening. Persistent state lasts for the whole run.
 */
export function createStubMain(name: string, stub: Stub, ready: WeakSet<Incarnation>): ProcessMain {
  const disk = new Map<string, unknown>()
  return async (incarnation) => {
    const { world } = incarnation
    const stubHandler = stub({ name, world, persistent: createPersistentAccessor(disk) })
    const handler =
      typeof stubHandler === 'function' ? stubHandler : adaptFetchHandler(stubHandler.fetch, name)
    await world.network.listen({ host: name, port: PORT }, handler)
    ready.add(incarnation)
    await never()
  }
}

function createPersistentAccessor(disk: Map<string, unknown>): StubContext['persistent'] {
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
