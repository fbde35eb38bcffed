/**
 * A producer and a consumer of events, each with its own database, in the virtual time of `rig.ts`.
 */
import assert from 'node:assert/strict'
import { event, subscribe, subscribeBatch, withPrepare } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { z } from 'zod'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { BrokerFactory } from '../../../src/services/context/broker-factory.ts'
import { createQueuedBroker } from '../../../src/extensions/brokers/queued-broker.ts'
import type { ServiceHost } from '../../../src/services/host/host.ts'
import { appendStatement } from '../../../src/core/operate/overrides/store.ts'
import type { SubscriptionOptions } from '../../../src/core/model/subscription.ts'
import type { OverrideLimits } from '../../../src/core/runtime/active-overrides.ts'
import type { DatabaseEngine, FreshDatabase } from '../../support/databases.ts'
import type { User } from './driver.ts'
import type { Transport } from './event-transports.ts'
import { HOUR, SECOND } from './rig.ts'
import { type VirtualProcess, VirtualTime } from './virtual-time.ts'

type Side = 'shop' | 'mail'

/** The declaration of the subscription. */
export interface Handling extends Pick<
  SubscriptionOptions,
  'retry' | 'concurrency' | 'onDeadLetter'
> {
  /** The handler. Without it, an event stays in a prepare phase until the test calls `end`. */
  readonly run?: (label: string, user?: string) => void | Promise<void>
  /** True if a batch handler calls `run`. */
  readonly isBatch?: boolean
  /** Adds the subscriptions to `exported` and `printed`, which wait for `run` in this phase. */
  readonly siblings?: {
    readonly phase: 'prepare' | 'transaction'
    readonly run: () => Promise<void>
  }
}

interface Row {
  readonly status: string
  readonly failures: number
  readonly crashes: number
  readonly error: string
  readonly dueInMs: number
}

interface Instance {
  readonly process: VirtualProcess
  readonly host: ServiceHost
  /** Breaks its connections. */
  readonly disconnect: () => void
}

const principal = z.object({ id: z.string(), tenant: z.string().optional() })
const database = sql({ migrations: new URL('./', import.meta.url) })
const EventType = z.enum(['placed', 'exported', 'printed'])
const labeled = event({
  payload: z.object({ label: z.string() }),
  orderingKey: ({ label }) => label.split('.')[0] ?? '',
})
const shop = contract(
  'shop',
  {
    place: command({
      input: z.object({ labels: z.array(z.string()), type: EventType }),
      http: { route: 'POST /' },
    }),
    placed: labeled,
    exported: labeled,
    printed: labeled,
  },
  { principal },
)
const producer = service(shop, database, {
  authenticate: apiKey({
    header: 'x-api-key',
    toPrincipal: ({ credential }) => principal.parse(JSON.parse(credential)),
  }),
  authorize: { place: 'anyone' },
  handlers: {
    place: ({ input, emit }) => input.labels.forEach((label) => emit[input.type]({ label })),
  },
})

/** Tests identify an event by its label. The part before a dot is its ordering key. */
export class EventRig implements AsyncDisposable {
  readonly time: VirtualTime
  /** The database of the sender, which has the waiting events. */
  readonly db: Database
  /** Ends the latest attempt of each running event. */
  readonly running = new Map<string, (error?: Error) => void>()
  /** The time at which the latest attempt started. */
  startedMs = 0
  readonly #started: string[] = []
  readonly #instances = new Map<Side, Instance>()
  readonly #pools: Readonly<Record<Side, FreshDatabase>>
  readonly #connect: ReturnType<NonNullable<Transport['createBroker']>> | undefined
  readonly #transport: Transport
  readonly #handling: Handling

  private constructor(
    pools: Record<Side, FreshDatabase>,
    transport: Transport,
    handling: Handling,
  ) {
    this.#pools = pools
    this.#transport = transport
    this.#handling = handling
    this.time = new VirtualTime(pools.shop, pools.mail)
    this.#connect = transport.createBroker?.(this.time)
    const own = this.time.createProcess(this.#connect ? pools.mail : pools.shop)
    this.db = openDatabase(own.connections, own.world)
  }

  static async open(
    engine: DatabaseEngine,
    transport: Transport,
    handling: Handling = {},
  ): Promise<EventRig> {
    await using onFailure = new AsyncDisposableStack()
    const pools = {
      shop: await engine.fresh('virtual core'),
      mail: await engine.fresh('virtual core'),
    }
    const rig = onFailure.use(new EventRig(pools, transport, handling))
    await rig.time.install()
    await rig.start('mail', 'shop')
    onFailure.move()
    return rig
  }

  async start(...sides: Side[]): Promise<void> {
    const services = { shop: producer, mail: this.#declareConsumer() }
    for (const side of sides) {
      const process = this.time.createProcess(this.#pools[side])
      const ended = new AbortController()
      const connect = this.#connect
      const world = nodeWorld(process.world.network)
      const real = { world, database: openDatabase(this.#pools[side], world) }
      const broker: BrokerFactory = (context) => {
        const client = { context, realContext: { ...context, ...real }, ended: ended.signal }
        return createQueuedBroker(context, connect?.(client) ?? assert.fail())
      }
      const host = assembleHost({
        service: services[side],
        system: system('store', { services: Object.values(services) }),
        world: process.world,
        connections: process.connections,
        migrations: [],
        resolve: (target) => `http://${target}:1`,
        onTelemetry() {},
        broker: connect && Object.assign(broker, { isKafka: this.#transport.name === 'Kafka' }),
      })
      const lost = Promise.withResolvers<never>()
      lost.promise.catch(() => {})
      const listener = await process.world.network.listen({ host: side, port: 1 }, (request) =>
        Promise.race([host.handle(request), lost.promise]),
      )
      const disconnect = (): void => {
        void listener.close()
        lost.reject(new HoldfastError('HF_CONNECTION_LOST', { detail: 'the process has ended' }))
        ended.abort()
      }
      this.#instances.set(side, { process, host, disconnect })
      await host.start()
    }
    await this.time.settle()
  }

  /** Ends processes without a shutdown. */
  kill(...sides: Side[]): void {
    const instances = sides.flatMap((side) => this.#instances.get(side) ?? [])
    for (const { process } of instances) {
      process.isFrozen = true
      process.outage = new Error('the process has ended')
    }
    for (const { disconnect } of instances) disconnect()
    for (const side of sides) this.#instances.delete(side)
    if (sides.includes('mail')) this.running.clear()
  }

  /** Kills both services, starts them when their leases have expired, and waits until they may take them over. */
  async crash(): Promise<void> {
    this.kill('shop', 'mail')
    await this.time.advance(16 * SECOND)
    await this.start('mail', 'shop')
    await this.time.advance(SECOND, 5)
  }

  /** Asks a service to stop. Its process ends when it has drained. */
  async drain(side: Side): Promise<void> {
    void this.#instances
      .get(side)
      ?.host.drain()
      .then(() => this.kill(side))
    await this.time.settle()
  }

  /** Emits events in one transaction, and lets them arrive. */
  async emit(labels: string, user?: User, type?: z.infer<typeof EventType>): Promise<void> {
    await this.commit(labels, user, type)
    await this.time.settle()
    await this.time.advance(25, 2)
  }

  /** Emits events in one transaction. */
  async commit(
    labels: string,
    user?: User,
    type: z.infer<typeof EventType> = 'placed',
  ): Promise<void> {
    const { host } = this.#instances.get('shop') ?? assert.fail('the producer is not running')
    const { status, body } = await host.handlePublic({
      method: 'POST',
      path: '/',
      headers: {
        'content-type': 'application/json',
        ...(user && { 'x-api-key': JSON.stringify(user) }),
      },
      readBody: () => Buffer.from(JSON.stringify({ labels: labels.split(' '), type })),
      signal: new AbortController().signal,
    })
    assert.ok(status < 300, Buffer.from(body).toString())
  }

  async end(label: string, error?: Error): Promise<void> {
    const end = this.running.get(label) ?? assert.fail(`${label} is not running`)
    this.running.delete(label)
    end(error)
    await this.time.settle()
  }

  /** Sets an override on the subscription for an hour, and waits until the consumer knows it. */
  async override(limits: OverrideLimits, tenant = ''): Promise<void> {
    const { connections, world } = this.time.createProcess(this.#pools.mail)
    const { wallMs } = this.time
    const change = { id: crypto.randomUUID(), target: 'mail<shop.placed', limits, tenant }
    const audit = { caller: '', actor: 'test', reason: '' }
    await openDatabase(connections, world).queryAll([
      appendStatement({ ...change, ...audit, startsAtMs: wallMs, endsAtMs: wallMs + HOUR }),
    ])
    await this.time.advance(SECOND, 5)
  }

  /** Returns the labels of the attempts that have started since the last call. */
  takeStarted(): string[] {
    return this.#started.splice(0)
  }

  /** Asserts the result of `takeStarted`. */
  assertStarted(labels: string): void {
    assert.equal(this.takeStarted().join(' '), labels)
  }

  async read(label: string): Promise<Row> {
    const { rows } = await this.db.query<Row>(
      `select status, failures, crashes, error, round(extract(epoch from wake_at - now()) * 1000)::float8 as "dueInMs"
       from hf.waiting_event where payload ->> 'label' = $1`,
      [label],
    )
    return rows[0] ?? { status: 'absent', failures: 0, crashes: 0, error: '', dueInMs: 0 }
  }

  async assertEvent(label: string, status: string, fields: Partial<Row> = {}): Promise<void> {
    const row = await this.read(label)
    assert.deepEqual({ label, ...row }, { label, ...row, status, ...fields })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.kill('shop', 'mail')
    await this.time.settle()
    for (const pool of Object.values(this.#pools)) await pool[Symbol.asyncDispose]()
  }

  #declareConsumer() {
    const { run, isBatch, siblings, ...options } = this.#handling
    const begin = async (label: string, user?: string): Promise<void> => {
      this.#started.push(label)
      this.startedMs = this.time.nowMs
      if (run !== undefined) return run(label, user)
      const error = await new Promise<Error | undefined>((end) => this.running.set(label, end))
      if (error !== undefined) throw error
    }
    return service(contract('mail', {}, { principal }), database, {
      handlers: {},
      subscriptions: [
        ...[shop.exported, shop.printed].flatMap((type) => {
          if (siblings === undefined) return []
          return siblings.phase === 'prepare'
            ? subscribe(
                type,
                withPrepare(siblings.run, () => {}),
              )
            : subscribe(type, siblings.run)
        }),
        isBatch
          ? subscribeBatch(shop.placed, async ({ events }) => {
              for (const each of events) await begin(each.event.label, each.principal?.id)
            })
          : run
            ? subscribe(
                shop.placed,
                (context) => begin(context.event.label, context.principal?.id),
                options,
              )
            : subscribe(
                shop.placed,
                withPrepare(
                  ({ event: { label } }) => begin(label),
                  () => {},
                ),
                options,
              ),
      ],
    })
  }
}
