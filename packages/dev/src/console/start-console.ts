/**
 * Starts a console: its storage, the polling of the instances, and its port.
 */
import { httpNetwork, isHoldfastError, nodeWorld, sleep, type System } from 'holdfast/internal'
import type { ConsoleContext, Sources } from './context.ts'
import { Fleet } from './fleet.ts'
import { createConsoleHandler } from './handler.ts'
import { measureOverdueEvents } from './objectives.ts'
import { prune } from './store/instances.ts'
import { Storage } from './store/storage.ts'

/** Where the data of a console comes from. */
export interface SourceOptions {
  readonly system: System
  readonly storageFile: string
  /** The origins of the admin ports. */
  readonly urls: readonly string[]
  readonly adminToken: string
}

/** Options for `startConsole`. */
export interface ConsoleOptions extends Omit<ConsoleContext, keyof Sources> {
  /** The token that the pages must send. */
  readonly token: string
  /** The ports to try, in order. With 0, the operating system chooses. */
  readonly ports: readonly number[]
}

/** Sources that must be closed. */
export interface OpenSources extends Sources {
  close(): Promise<void>
}

/** A running console. */
export interface RunningConsole {
  /** The URL for a browser, with the token. */
  readonly url: string
  /** Closes the port and the sources. */
  close(): Promise<void>
}

const MAINTENANCE_MS = 30_000

/** Opens the storage. Nothing is read yet. @throws HF_CONFIG_INVALID (effect none) */
export function openSources({ system, storageFile, urls, adminToken }: SourceOptions): OpenSources {
  const storage = new Storage(storageFile)
  const network = httpNetwork()
  const world = nodeWorld(network)
  const fleet = new Fleet({ world, storage, system, urls, token: adminToken })
  const close = async (): Promise<void> => {
    fleet.stop()
    await network.close()
    storage.close()
  }
  return { system, world, storage, fleet, close }
}

/**
 * Serves the console on the loopback interface. It takes ownership of the sources.
 *
 * @throws HF_PORT_IN_USE (effect none)
 */
export async function startConsole(
  sources: OpenSources,
  options: ConsoleOptions,
): Promise<RunningConsole> {
  const { token, ports, ...settings } = options
  const handler = createConsoleHandler({ ...sources, ...settings }, token)
  const listen = async ([port = 0, ...others]: readonly number[]): ReturnType<
    typeof sources.world.network.listen
  > =>
    sources.world.network
      .listen({ host: '127.0.0.1', port, isPublic: true }, handler)
      .catch(async (error: unknown) => {
        if (others.length > 0 && isHoldfastError(error, 'HF_PORT_IN_USE')) return listen(others)
        await sources.close()
        throw error
      })
  const listener = await listen(ports)
  const stopped = new AbortController()
  sources.fleet.start()
  void maintain(sources, stopped.signal)
  return {
    url: `${listener.origin}/#token=${token}`,
    async close() {
      stopped.abort()
      sources.fleet.stop()
      await Promise.all([listener.close(), sources.close()])
    },
  }
}

async function maintain(sources: Sources, signal: AbortSignal): Promise<void> {
  const { storage, world } = sources
  while (!signal.aborted) {
    try {
      prune(storage, world.clock.wallMs())
      await measureOverdueEvents(sources)
    } catch {
      // A storage failure also fails the polls, which show it as the error of each instance.
    }
    await sleep(world.timers, MAINTENANCE_MS, signal).catch(() => undefined)
  }
}
