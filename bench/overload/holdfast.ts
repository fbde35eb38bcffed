/**
 * The `overload` service in Holdfast: a query over an edge that declares only a deadline and retries. The handler
 * either waits 10 ms for a fake database or computes for 10 ms.
 */
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeTimers, nodeWorld } from '../../src/core/base/world/node.ts'
import { createClient as createHoldfastClient } from '../../src/calls/client/client.ts'
import { client } from '../../src/services/model/client.ts'
import { contract, query } from '../../src/calls/model/contract.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { type Rows, sql } from '../../src/core/model/executor.ts'
import type { Schema } from '../../src/core/model/schema.ts'
import { service } from '../../src/services/model/service.ts'
import { system } from '../../src/services/model/system.ts'
import type { Connection, ConnectionPool } from '../../src/core/db/connection.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { TelemetryListener } from '../../src/core/telemetry/events.ts'
import { sleep } from '../../src/core/base/world/wait.ts'
import type { Timers, World } from '../../src/core/base/world/world.ts'
import type { WireHandler } from '../../src/core/base/world/network.ts'
import { concurrencyFor, compute, isCpuBound, WORK_MS } from './load.ts'
import { createServiceServer, withWork } from '../../test/support/service-server.ts'
import { HANDLER_OUTBOX } from '../../src/core/events/outbox/handler-outbox.ts'

/** Accepts any value, because the peers do not validate either. */
const anything: Schema<{ ok: boolean }> = {
  '~standard': {
    version: 1,
    vendor: 'bench',
    validate: (value) => ({ value: value as { ok: boolean } }), // No code reads the value.
  },
}

const slow = contract('slow', { work: query({ input: anything, output: anything }) })
const toSlow = edge(slow, { deadline: '200ms', ops: { work: { retry: { maxAttempts: 2 } } } })

/** The pool size of the CPU-bound service. */
const POOL_SIZE = 10

/** Starts the server and returns its port. */
export async function startHoldfastServer(
  capacity: number,
  resources: AsyncDisposableStack,
): Promise<number> {
  const world = nodeWorld(httpNetwork())
  const handle = createHandler(world, capacity, nodeTimers)
  const listener = await world.network.listen({ host: '127.0.0.1', port: 0 }, handle)
  resources.defer(() => listener.close())
  return Number(new URL(listener.origin).port)
}

/** Creates the request handler. The fake database waits on `timers`, so that tests can use virtual time. */
export function createHandler(world: World, capacity: number, timers: Timers): WireHandler {
  const usesCpu = isCpuBound(capacity)
  const slowService = service(slow, sql({ migrations: new URL('file:///unused/') }), {
    handlers: {
      work: async ({ tx }) => {
        if (usesCpu) compute()
        else await tx.query('work')
        return { ok: true }
      },
    },
  })
  const connections = new SlowConnections(usesCpu ? POOL_SIZE : concurrencyFor(capacity), timers)
  const { handle } = createServiceServer(
    withWork({
      service: slowService,
      system: system('bench', {
        services: [slowService],
        clients: [client('bench', { uses: [toSlow] })],
      }),
      world,
      database: openDatabase(connections, world),
      resolve: () => '',
      onTelemetry: () => {},
      outbox: HANDLER_OUTBOX,
      wake: () => {},
    }),
  )
  return handle
}

/** Returns a function that makes one call over the real network. */
export function holdfastClient(
  port: number,
  onAttempts: (attempts: number) => void,
): () => Promise<unknown> {
  return createClient(nodeWorld(httpNetwork()), `http://127.0.0.1:${port}`, (event) => {
    if (event.type === 'call.completed') onAttempts(event.attempts)
  })
}

/** Returns a function that makes one call in the given world. */
export function createClient(
  world: World,
  origin: string,
  onTelemetry: TelemetryListener,
): () => Promise<unknown> {
  const call = createHoldfastClient({ world, resolve: () => origin, onTelemetry, name: 'bench' })
  return () => call(toSlow.work, { ok: true })
}

/** A fake connection pool. The statement `work` takes 10 ms and all others return immediately. */
class SlowConnections implements ConnectionPool {
  readonly exclusive = true
  readonly #timers: Timers
  readonly #waiting: (() => void)[] = []
  #free: number

  constructor(poolSize: number, timers: Timers) {
    this.#free = poolSize
    this.#timers = timers
  }

  async acquire(waitMsMax: number): Promise<Connection> {
    if (this.#free > 0) this.#free -= 1
    else await this.#waitForConnection(waitMsMax)
    return {
      query: async (text) => execute(text, this.#timers),
      script: async () => {},
      release: () => this.#release(),
    }
  }

  async close(): Promise<void> {}

  async #waitForConnection(waitMsMax: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const cancel = this.#timers.after(waitMsMax, () => {
      this.#waiting.splice(this.#waiting.indexOf(onAvailable), 1)
      reject(new Error('no connection in time'))
    })
    const onAvailable = (): void => {
      cancel()
      resolve()
    }
    this.#waiting.push(onAvailable)
    return promise
  }

  #release(): void {
    const next = this.#waiting.shift()
    if (next === undefined) this.#free += 1
    else next()
  }
}

async function execute<Row>(text: string, timers: Timers): Promise<Rows<Row>> {
  if (text === 'work') await sleep(timers, WORK_MS)
  return { rows: [], rowCount: 0 }
}
