/**
 * All instances that the console is attached to. It polls them, and routes requests for a service to
 * an instance that runs it.
 *
 * Invariants:
 *   instances-are-polled-independently: Each instance is polled on its own, so one that hangs delays no other.
 *   change-reaches-one-instance: A change goes to a second instance only if the first certainly did not act on it.
 */
import { lookup } from 'node:dns/promises'
import { setMaxListeners } from 'node:events'
import {
  formatOrigin,
  type OperationResults,
  RequestError,
  type ServiceSnapshot,
  sleep,
  type System,
  toServiceSnapshot,
  type WorkerSnapshot,
  type World,
} from 'holdfast/internal'
import { AdminError } from './admin-client.ts'
import { AttachedInstance, type Attachment } from './attached-instance.ts'
import type { Storage } from './store/storage.ts'

/** What a fleet attaches to. */
export interface FleetOptions {
  readonly world: World
  readonly storage: Storage
  readonly system: System
  /** The origins of admin ports. `dns+http://name:port` stands for every address of the name. */
  readonly urls: readonly string[]
  readonly token: string
}

const POLL_MS = 1_000
/** The pause between polls of a backlog. `holdfast dev` shares its CPU with the services. */
const BACKLOG_POLL_MS = 100
const DISCOVERY_MS = 5_000
const SNAPSHOT_MS = 2_000
const CHANGE_TIMEOUT_MS = 60_000
/** Enough to empty full buffers. A busy instance would otherwise be read forever. */
const CATCH_UP_POLLS_MAX = 30
const INSTANCES_MAX = 200

/** The attached instances of one system. */
export class Fleet {
  readonly #urls: readonly string[]
  readonly #attachment: Attachment
  readonly #instances = new Map<string, AttachedInstance>()
  readonly #stop = new AbortController()
  #isRunning = false
  #snapshots: { readonly atMs: number; readonly all: Promise<ServiceSnapshot[]> } | undefined

  constructor({ world, storage, system, urls, token }: FleetOptions) {
    this.#urls = urls
    setMaxListeners(0, this.#stop.signal)
    this.#attachment = { world, storage, systemName: system.name, token, signal: this.#stop.signal }
  }

  get instances(): readonly AttachedInstance[] {
    return [...this.#instances.values()]
  }

  /** Reads what all instances have recorded so far. It never rejects. */
  async catchUp(): Promise<void> {
    await this.#discover()
    await Promise.all(
      this.instances.map(async (instance) => {
        for (let polls = 0; polls < CATCH_UP_POLLS_MAX; polls += 1)
          if (!(await instance.poll())) return
      }),
    )
  }

  /** Polls until `stop` is called. */
  start(): void {
    this.#isRunning = true
    for (const instance of this.instances) void this.#keepPolling(instance)
    void this.#keepDiscovering()
  }

  stop(): void {
    this.#stop.abort()
  }

  /** Calls a method that changes nothing. @throws RequestError */
  async read<Name extends keyof OperationResults>(
    service: string,
    method: Name,
    parameters: object = {},
  ): Promise<OperationResults[Name]> {
    return this.#route(service, async (each) => each.call(method, { ...parameters, service }))
  }

  /** Calls a method that makes a change. @throws RequestError */
  async change<Name extends keyof OperationResults>(
    service: string,
    method: Name,
    parameters: object,
  ): Promise<OperationResults[Name]> {
    this.#snapshots = undefined
    return this.#route(service, async (each) => {
      try {
        return await each.call(method, { ...parameters, service }, CHANGE_TIMEOUT_MS)
      } catch (error) {
        if (!(error instanceof AdminError && error.mayHaveEffect)) throw error
        const advice = 'The change may or may not have been made. Check before you repeat it.'
        throw new RequestError(502, `${error.message} ${advice}`)
      }
    })
  }

  /** Returns the state of each service on each reachable instance. It can be a few seconds old. */
  async snapshots(): Promise<ServiceSnapshot[]> {
    const atMs = this.#attachment.world.clock.monotonicMs()
    if (this.#snapshots === undefined || atMs - this.#snapshots.atMs >= SNAPSHOT_MS) {
      const results = this.instances
        .filter(({ state }) => state === 'up')
        .map(async (each) =>
          (await each.call<WorkerSnapshot[]>('inspect', {}, 3_000).catch(() => [])).map(
            toServiceSnapshot,
          ),
        )
      this.#snapshots = { atMs, all: Promise.all(results).then((all) => all.flat()) }
    }
    return this.#snapshots.all
  }

  async #route<Result>(
    service: string,
    call: (instance: AttachedInstance) => Promise<Result>,
  ): Promise<Result> {
    let failure = new RequestError(502, `No reachable instance runs '${service}'.`)
    for (const instance of this.instances) {
      if (instance.state !== 'up' || !instance.services.includes(service)) continue
      try {
        return await call(instance)
      } catch (error) {
        if (!(error instanceof AdminError) || error.isRejection) throw error
        failure = error
      }
    }
    throw failure
  }

  async #keepPolling(instance: AttachedInstance): Promise<void> {
    while (this.#instances.get(instance.url) === instance) {
      const hasMore = await instance.poll()
      if (!(await this.#pause(hasMore ? BACKLOG_POLL_MS : POLL_MS))) return
    }
  }

  async #keepDiscovering(): Promise<void> {
    do await this.#discover()
    while (await this.#pause(DISCOVERY_MS))
  }

  async #discover(): Promise<void> {
    const urls = new Set((await Promise.all(this.#urls.map(resolve))).flat())
    if (this.#stop.signal.aborted) return
    // A draining instance leaves the DNS before it has delivered its last records.
    for (const { url, state } of this.instances)
      if (!urls.has(url) && state === 'down') this.#instances.delete(url)
    for (const url of urls) {
      if (this.#instances.has(url) || this.#instances.size >= INSTANCES_MAX) continue
      const instance = new AttachedInstance(url, this.#attachment)
      this.#instances.set(url, instance)
      if (this.#isRunning) void this.#keepPolling(instance)
    }
  }

  /** Returns false if the fleet has been stopped. */
  async #pause(delayMs: number): Promise<boolean> {
    const { world, signal } = this.#attachment
    await sleep(world.timers, delayMs, signal).catch(() => undefined)
    return !signal.aborted
  }
}

/** A name that does not resolve stays in the list, so that its failure is shown. */
async function resolve(url: string): Promise<readonly string[]> {
  if (!url.startsWith('dns+')) return [url]
  const { hostname, port, origin } = new URL(url.slice('dns+'.length))
  const addresses = await lookup(hostname, { all: true }).catch(() => [])
  if (addresses.length === 0) return [origin]
  return addresses.map(({ address }) => formatOrigin(address, Number(port || 80)))
}
