/**
 * Two real services for saga tests: `trips` runs the sagas under test, and `hotel` is their callee.
 *
 * They run in real time on real databases, over an in-memory network that a test can intercept.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { z } from 'zod'
import { createServiceHost, type ServiceHost } from '../../packages/holdfast/src/host/index.ts'
import {
  type ConnectionPool,
  type Database,
  openDatabase,
} from '../../packages/holdfast/src/db/index.ts'
import {
  command,
  compensation,
  contract,
  edge,
  event,
  query,
  type Saga,
  type SagaSnapshot,
  type Service,
  service,
  sql,
  type SqlExecutor,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import {
  EVENT_MEDIA_TYPE,
  writeEnvelope,
} from '../../packages/holdfast/src/messaging/envelope/envelope.ts'
import { EVENTS_PATH } from '../../packages/holdfast/src/rpc/index.ts'
import { getSaga, startSaga } from '../../packages/holdfast/src/sagas/index.ts'
import {
  formatTraceparent,
  newTrace,
  type TelemetryEvent,
} from '../../packages/holdfast/src/telemetry/index.ts'
import {
  nodeClock,
  nodeRandom,
  nodeTimers,
  type WireResponse,
  type World,
} from '../../packages/holdfast/src/world/index.ts'
import type { DatabaseEngine } from '../support/databases.ts'
import { ManualNetwork } from '../support/manual-world.ts'

const Item = z.object({ item: z.string(), at: z.date().optional() })
const Decision = z.object({ tripId: z.string(), by: z.string() })
const keyed = { input: Item, idempotencyKey: 'from-caller', refuses: { full: Item } } as const

/** An item whose name starts with `full` is refused. */
export const hotel = contract('hotel', {
  reserve: command({ ...keyed, output: z.object({ room: z.string() }) }),
  release: compensation('reserve'),
  charge: command({ ...keyed, output: z.object({ receipt: z.string() }) }),
  refund: command(keyed),
  confirm: command(keyed),
  count: query({ input: z.object({}), output: z.number() }),
  approved: event({ payload: Decision }),
  rejected: event({ payload: Decision }),
})

export const trips = contract('trips', {})

export const database = sql({ migrations: new URL('./', import.meta.url) })

/** Each attempt of a step is exactly one request. */
export const rooms = edge(hotel, {
  only: 'all',
  preset: 'no-retry',
  deadline: '20s',
  ops: {
    reserve: { breaker: false },
    release: { breaker: false },
    charge: { breaker: false },
    refund: { breaker: false },
    confirm: { breaker: false },
  },
})

/** Options that most sagas in the tests share. */
export const defaults = {
  name: 'trip',
  state: z.object({ id: z.string(), note: z.string().optional(), n: z.number().default(0) }),
  id: ({ id }: { readonly id: string }) => id,
  retry: { maxDelay: '10ms' },
} as const

/** Appends a line to the `log` table that both services have. */
export async function log(tx: SqlExecutor, line: string): Promise<void> {
  await tx.query('insert into log (line) values ($1)', [line])
}

const hotelService = service(hotel, database, {
  handlers: {
    reserve: async ({ tx, input, refuse }) => {
      await log(tx, `reserve ${input.item}`)
      return isFull(input) ? refuse.full(input) : { room: `room of ${input.item}` }
    },
    release: ({ tx, input }) => log(tx, `release ${input.item}`),
    charge: async ({ tx, input, refuse }) => {
      await log(tx, `charge ${input.item}`)
      return isFull(input) ? refuse.full(input) : { receipt: `receipt of ${input.item}` }
    },
    refund: async ({ tx, input, refuse }) =>
      isFull(input) ? refuse.full(input) : log(tx, `refund ${input.item}`),
    confirm: async ({ tx, input, refuse }) =>
      isFull(input) ? refuse.full(input) : log(tx, `confirm ${input.item}`),
    count: async ({ tx }) => (await tx.query('select 1 from log')).rowCount,
  },
})

function isFull({ item }: { readonly item: string }): boolean {
  return item.startsWith('full')
}

const MIGRATIONS = [{ number: 1, name: 'log', sql: 'create table log (n serial, line text)' }]

/** Handles one request to `hotel`. `send` delivers it, and can be called late or not at all. */
export type Interceptor = (
  operation: string,
  send: () => Promise<WireResponse>,
) => Promise<WireResponse>

/** The running services. Disposing of it stops them. */
export class SagaRig implements AsyncDisposable {
  readonly telemetry: TelemetryEvent[] = []
  readonly trips: Database
  readonly hotel: Database
  intercept: Interceptor = (_operation, send) => send()
  readonly #network = new ManualNetwork()
  readonly #world: World
  readonly #pools: readonly [ConnectionPool & AsyncDisposable, ConnectionPool & AsyncDisposable]
  readonly #hosts: ServiceHost[] = []
  #deliveries = 0

  private constructor(
    pools: readonly [ConnectionPool & AsyncDisposable, ConnectionPool & AsyncDisposable],
  ) {
    this.#world = {
      clock: nodeClock,
      timers: nodeTimers,
      random: nodeRandom,
      network: this.#network,
    }
    this.#pools = pools
    this.trips = openDatabase(pools[0], this.#world)
    this.hotel = openDatabase(pools[1], this.#world)
  }

  /** Starts `hotel`, and one instance of `trips` with these sagas. */
  static async open(engine: DatabaseEngine, ...sagas: readonly Saga[]): Promise<SagaRig> {
    const rig = new SagaRig([await engine.fresh(), await engine.fresh()])
    const caller = service(trips, database, { uses: [rooms], handlers: {} })
    const host = await rig.#start(hotelService, [caller, hotelService], rig.#pools[1])
    await rig.#network.listen({ host: 'hotel', port: 1 }, async (request) =>
      rig.intercept(request.path.split('/').at(-1) ?? '', async () => host.handle(request)),
    )
    await rig.addInstance(sagas)
    return rig
  }

  /** The instance of `trips` that started first. */
  get firstInstance(): ServiceHost {
    assert.ok(this.#hosts[1])
    return this.#hosts[1]
  }

  /** Starts another instance of `trips`, which can be another release or have another clock. */
  async addInstance(sagas: readonly Saga[], world: Partial<World> = {}): Promise<ServiceHost> {
    const declared = service(trips, database, { uses: [rooms], sagas, handlers: {} })
    return this.#start(declared, [declared, hotelService], this.#pools[0], world)
  }

  async #start(
    declared: Service,
    services: readonly Service[],
    pool: ConnectionPool,
    world: Partial<World> = {},
  ): Promise<ServiceHost> {
    const host = createServiceHost({
      service: declared,
      system: system('travel', { services }),
      world: { ...this.#world, ...world },
      // Several instances share the pool, so none of them owns it.
      connections: { exclusive: false, acquire: (ms) => pool.acquire(ms), close: async () => {} },
      migrations: MIGRATIONS,
      resolve: (target) => `http://${target}:1`,
      onTelemetry: (each) => this.telemetry.push(each),
    })
    await host.start()
    this.#hosts.push(host)
    return host
  }

  /** Starts a saga. An instance finds it at its next poll. */
  async start<Input>(saga: Saga<Input>, state: NoInfer<Input>): Promise<void> {
    await this.trips.transaction({ timeoutMs: 20_000 }, (tx) => startSaga(tx, saga, state))
  }

  /** Delivers an event of `hotel` to an instance of `trips`, and returns the response's status. */
  async deliver(
    name: 'approved' | 'rejected',
    tripId: string,
    to = this.firstInstance,
  ): Promise<number> {
    this.#deliveries += 1
    const body = writeEnvelope(
      {
        edge: 'hotel>trips',
        id: `e${this.#deliveries}`,
        event: `hotel.${name}`,
        key: '',
        payload: { tripId, by: name },
        attempt: 1,
        time: new Date().toISOString(),
        traceparent: formatTraceparent(newTrace(nodeRandom)),
      },
      'hotel',
    )
    const { status } = await to.handle({
      method: 'POST',
      path: EVENTS_PATH,
      headers: { 'content-type': EVENT_MEDIA_TYPE },
      caller: 'hotel',
      signal: new AbortController().signal,
      readBody: () => body,
    })
    return status
  }

  /** Waits until the saga has finished, or until `isDone` accepts it. */
  async until<State>(
    saga: Saga<never, State>,
    id: string,
    isDone: (found: SagaSnapshot<State>) => boolean = ({ status }) =>
      status === 'completed' || status === 'compensated',
  ): Promise<SagaSnapshot<State>> {
    return eventually(async () => {
      const found = await getSaga(this.trips, saga, id)
      return found !== undefined && isDone(found) ? found : undefined
    })
  }

  /** Returns the `log` table of a service. */
  async lines(name: 'trips' | 'hotel'): Promise<string[]> {
    const { rows } = await this[name].query<{ line: string }>('select line from log order by n')
    return rows.map(({ line }) => line)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.drain()))
    await Promise.all(this.#pools.map(async (pool) => pool[Symbol.asyncDispose]()))
  }
}

/** Polls until `find` returns something other than `undefined` or false, for at most a minute. */
export async function eventually<T>(
  find: () => Promise<T | undefined | false> | T | undefined | false,
): Promise<T> {
  for (let polls = 0; polls < 3_000; polls += 1) {
    const found = await find()
    if (found !== undefined && found !== false) return found
    await delay(20)
  }
  return assert.fail('the condition did not hold within a minute')
}
