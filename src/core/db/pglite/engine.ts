/**
 * Runs an embedded database in a worker thread or the current thread, and exchanges wire protocol
 * bytes with it.
 *
 * Invariants:
 *   engine-requests-run-in-order: Requests are processed one at a time, in order.
 *   dead-engine-rejects-pending-requests: If the worker dies, all pending requests are rejected and `onLost` is called
 *     once.
 */
import { existsSync } from 'node:fs'
import { Worker } from 'node:worker_threads'
import { isError } from '../../base/errors/is-error.ts'
import { type OpenPglite, openPglite, type DatabaseLocation } from './open.ts'
import { moduleFile } from '../../base/modules/optional-module.ts'

/** A message to the worker: either wire protocol bytes or an instruction to close. */
export type WorkerRequest = Uint8Array<ArrayBuffer> | 'close'

/** A message from the worker. The first one is always 'ready' or 'failed'. */
export type WorkerResponse =
  | { readonly type: 'ready' }
  | { readonly type: 'result'; readonly bytes: Uint8Array<ArrayBuffer> }
  | { readonly type: 'closed' }
  | { readonly type: 'failed'; readonly error: string }

/** A running embedded database. */
export interface Engine {
  exchange(bytes: Uint8Array): Promise<Uint8Array>
  /** Called when the database stops without having been closed. */
  onLost: (error: Error) => void
  /** Shuts the database down cleanly. */
  close(): Promise<void>
  /** Stops the database immediately, like a crash. Committed data is already in its files. */
  kill(): Promise<void>
}

/** Opens a database in a worker thread. */
export async function openInWorker(location: DatabaseLocation): Promise<Engine> {
  return ThreadEngine.start(location)
}

/**
 * Opens a database in the current thread, which blocks during each statement. Intended for tests.
 */
export async function openInCurrentThread(location: DatabaseLocation): Promise<Engine> {
  return new LocalEngine(await openPglite(location))
}

/**
 * False if Holdfast is bundled. The worker's entry point is then missing, so the database has to run
 * in the current thread.
 */
export function hasWorkerFile(): boolean {
  return existsSync(workerFile())
}

function workerFile(): string {
  return moduleFile('core/db/pglite/worker')
}

interface PendingRequest {
  readonly resolve: (response: WorkerResponse) => void
  readonly reject: (error: Error) => void
}

class ThreadEngine implements Engine {
  onLost: (error: Error) => void = () => {}
  readonly #worker: Worker
  readonly #pending: PendingRequest[] = []
  #failure: Error | undefined

  private constructor(location: DatabaseLocation) {
    // Do not inherit this process's flags. The worker needs none, and some, such as --test, would
    // change its behavior.
    this.#worker = new Worker(workerFile(), { workerData: location, execArgv: [], name: 'pglite' })
    this.#worker.on('message', (response: WorkerResponse | object) => {
      // Under `node --watch`, Node.js also posts messages here that list the files the worker has
      // loaded.
      if ('type' in response) this.#pending.shift()?.resolve(response)
    })
    this.#worker.on('error', (error) => this.#fail(asError(error)))
    this.#worker.on('exit', (code) =>
      this.#fail(new Error(`the database worker exited with code ${code}`)),
    )
  }

  static async start(location: DatabaseLocation): Promise<ThreadEngine> {
    const engine = new ThreadEngine(location)
    try {
      await engine.#receive()
      return engine
    } catch (error) {
      await engine.kill()
      throw error
    }
  }

  async exchange(bytes: Uint8Array): Promise<Uint8Array> {
    const response = await this.#send(new Uint8Array(bytes))
    return response.type === 'result' ? response.bytes : new Uint8Array()
  }

  async close(): Promise<void> {
    await this.#send('close')
    await this.kill()
  }

  async kill(): Promise<void> {
    this.#fail(new Error('the database worker was terminated'))
    await this.#worker.terminate()
  }

  async #send(request: WorkerRequest): Promise<WorkerResponse> {
    if (this.#failure !== undefined) throw this.#failure
    this.#worker.postMessage(request, request === 'close' ? [] : [request.buffer])
    return this.#receive()
  }

  async #receive(): Promise<WorkerResponse> {
    const response = await new Promise<WorkerResponse>((resolve, reject) => {
      this.#pending.push({ resolve, reject })
    })
    if (response.type === 'failed') throw new Error(response.error)
    return response
  }

  #fail(error: Error): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    for (const pending of this.#pending.splice(0)) pending.reject(error)
    this.onLost(error)
  }
}

/** A database that is open in the current thread. */
export class LocalEngine implements Engine {
  onLost: (error: Error) => void = () => {}
  readonly #database: OpenPglite

  constructor(database: OpenPglite) {
    this.#database = database
  }

  async exchange(bytes: Uint8Array): Promise<Uint8Array> {
    return (await this.#database.execProtocolRaw(bytes)).slice()
  }

  async close(): Promise<void> {
    await this.#database.close()
  }

  async kill(): Promise<void> {
    await this.#database.close()
  }
}

function asError(error: unknown): Error {
  return isError(error) ? error : new Error(String(error))
}
