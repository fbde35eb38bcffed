/**
 * Two real services for workflow tests: `trips` runs the workflows under test, and `hotel` is their callee.
 *
 * They run in virtual time on real databases, over an in-memory network that a test can intercept.
 */
import assert from 'node:assert/strict'
import { z } from 'zod'
import type { ServiceHost } from '../../../src/services/host/host.ts'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import type { Connection, ConnectionPool } from '../../../src/core/db/connection.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { showRun, type WorkflowDetails } from '../../../src/core/operate/workflows/show-runs.ts'
import { retryRun } from '../../../src/core/operate/repairs/retry-run.ts'
import type {
  WorkflowSnapshot,
  WorkflowWaiter,
  WorkflowWriter,
} from '../../../src/core/model/workflows/workflow-client.ts'
import { command, contract, query } from '../../../src/calls/model/contract.ts'
import { event } from '../../../src/core/model/event.ts'
import { compensation } from '../../../src/calls/model/compensation.ts'
import {
  type DatabaseDeclaration,
  type HandlerExecutor,
  sql,
  type SqlExecutor,
} from '../../../src/core/model/executor.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import { on, type Workflow } from '../../../src/core/model/workflows/workflow.ts'
import type { WorkflowSteps } from '../../../src/core/model/workflows/workflow-steps.ts'
import { service, type Service } from '../../../src/services/model/service.ts'
import { system } from '../../../src/services/model/system.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { EVENT_MEDIA_TYPE, writeEnvelope } from '../../../src/core/events/envelope/envelope.ts'
import { EVENTS_PATH, header } from '../../../src/core/http/headers.ts'
import { formatTraceparent, newTrace } from '../../../src/core/telemetry/trace-context.ts'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { nodeRandom } from '../../../src/core/base/world/node.ts'
import type { WireResponse } from '../../../src/core/base/world/network.ts'
import type { World } from '../../../src/core/base/world/world.ts'
import type { DatabaseEngine, FreshDatabase } from '../../support/databases.ts'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import { holdfast } from '../../support/holdfast.ts'
import { VirtualTime } from '../../conformance/work-queue/virtual-time.ts'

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

/** `run` executes a function that the test has registered with the rig. */
export const trips = contract('trips', {
  run: command({ input: z.object({ work: z.int() }), refuses: { no: z.object({}) } }),
})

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

/** Options that most workflows in the tests share. */
export const defaults = {
  name: 'trip',
  input: z.object({ id: z.string(), note: z.string().optional(), n: z.number().default(0) }),
  id: ({ id }: { readonly id: string }) => id,
  retry: { maxDelay: '10ms' },
} as const

/** The options of a call to `reserve` that can be undone. */
export const undoable = { compensate: rooms.release } as const

/** The events of `hotel`, for a workflow's `events`. */
export const decisions = {
  approved: on(hotel.approved, ({ tripId }) => tripId),
  rejected: on(hotel.rejected, ({ tripId }) => tripId),
}

/** The first argument of the function of a workflow with these `events`. */
export type Steps = WorkflowSteps<
  typeof trips,
  HandlerExecutor,
  z.input<typeof defaults.input>,
  Record<keyof typeof decisions, z.infer<typeof Decision>>
>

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

/** The caller of `trips.run`. It is declared, but never started. */
const gateway = service(contract('gateway', {}), database, {
  uses: [edge(trips, { only: 'all', preset: 'no-retry', deadline: '20s' })],
  handlers: {},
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

/** A handler of `trips`. If `run` returns `'refuse'`, the command ends with a business error. */
export interface Work {
  readonly prepare?: (workflows: WorkflowWaiter) => Promise<unknown>
  readonly run?: (context: { readonly tx: unknown; readonly workflows: WorkflowWriter }) => unknown
}

/** How an instance of `trips` differs from the default. */
export interface InstanceOptions {
  readonly clock?: World['clock']
  readonly shutdownGraceMs?: number
  readonly db?: DatabaseDeclaration
  /** Replaces the large pool that the instances share. */
  readonly pool?: ConnectionPool
  readonly wrap?: (connection: Connection) => Connection
}

/** The running services. Disposing of it stops them. */
export class WorkflowRig implements AsyncDisposable {
  readonly telemetry: TelemetryEvent[] = []
  readonly trips: Database
  readonly hotel: Database
  /** The address of the database of `trips`, unless it is embedded. */
  readonly url: string | undefined
  onTelemetry: (event: TelemetryEvent) => void = () => {}
  intercept: Interceptor = (_operation, send) => send()
  readonly time: VirtualTime
  readonly #pools: readonly [FreshDatabase, FreshDatabase]
  readonly #hosts: ServiceHost[] = []
  readonly #works: Work[] = []
  #deliveries = 0

  private constructor(pools: readonly [FreshDatabase, FreshDatabase]) {
    this.time = new VirtualTime(...pools)
    this.#pools = pools
    this.url = pools[0].url
    const open = (pool: ConnectionPool): Database => {
      const { connections, world } = this.time.createProcess(pool)
      return openDatabase(connections, world)
    }
    this.trips = open(pools[0])
    this.hotel = open(pools[1])
  }

  /** Starts `hotel`, and one instance of `trips` with these workflows. Without any, it has no worker. */
  static async open(
    engine: DatabaseEngine,
    ...workflows: readonly Workflow[]
  ): Promise<WorkflowRig> {
    const rig = new WorkflowRig([
      await engine.fresh('virtual workflows'),
      await engine.fresh('virtual core'),
    ])
    await rig.time.install()
    const caller = service(trips, database, { uses: [rooms], handlers: { run: () => {} } })
    const host = await rig.#start(hotelService, [caller, hotelService], rig.#pools[1])
    await rig.time
      .createProcess()
      .world.network.listen({ host: 'hotel', port: 1 }, async (request) =>
        rig.intercept(request.path.split('/').at(-1) ?? '', async () => host.handle(request)),
      )
    await rig.addInstance(workflows)
    return rig
  }

  /** The instance of `trips` that started first. */
  get firstInstance(): ServiceHost {
    assert.ok(this.#hosts[1])
    return this.#hosts[1]
  }

  /** Starts another instance of `trips`, which can be another release or have another clock. */
  async addInstance(
    workflows: readonly Workflow[],
    options: InstanceOptions = {},
  ): Promise<ServiceHost> {
    const declared = service(trips, options.db ?? database, {
      uses: [rooms],
      workflows,
      handlers: {
        run: withPrepare(
          async (context) =>
            void (await this.#works[context.input.work]?.prepare?.(context.workflows)),
          async (context) => {
            const result = await this.#works[context.input.work]?.run?.(context)
            return result === 'refuse' ? context.refuse.no({}) : undefined
          },
        ),
      },
    })
    // A start is identified by its microsecond, and each reading of the clock takes one.
    await this.trips.query('select clock_timestamp()')
    const pool = options.pool ?? this.#pools[0]
    return this.#start(declared, [declared, hotelService, gateway], pool, options)
  }

  async #start(
    declared: Service,
    services: readonly Service[],
    pool: ConnectionPool,
    { clock, shutdownGraceMs, wrap = (connection) => connection }: InstanceOptions = {},
  ): Promise<ServiceHost> {
    const process = this.time.createProcess(pool)
    const acquire = async (ms: number): Promise<Connection> =>
      wrap(await process.connections.acquire(ms))
    const host = assembleHost({
      service: declared,
      system: system('travel', { services }),
      world: { ...process.world, clock: clock ?? process.world.clock },
      // Several instances share the pool, so none of them owns it.
      connections: { exclusive: false, acquire, close: async () => {} },
      migrations: MIGRATIONS,
      shutdownGraceMs,
      resolve: (target) => `http://${target}:1`,
      onTelemetry: (each) => {
        this.telemetry.push(each)
        this.onTelemetry(each)
      },
    })
    await host.start()
    this.#hosts.push(host)
    return host
  }

  /** Shuts an instance of `trips` down. */
  stop(instance = this.firstInstance): Promise<void> {
    return this.time.advanceThrough(instance.drain())
  }

  /** Runs a handler in an instance of `trips`, and returns the response's status. */
  async handle(work: Work, to = this.firstInstance): Promise<number> {
    const body = Buffer.from(JSON.stringify({ work: this.#works.push(work) - 1 }))
    const { status } = await to.handle({
      method: 'POST',
      path: '/trips/run',
      headers: { 'content-type': 'application/json', [header.deadline]: '50000' },
      caller: 'gateway',
      signal: new AbortController().signal,
      readBody: () => body,
    })
    return status
  }

  /** Starts a run from a handler, which wakes the instance's worker at once. */
  async start<Input>(
    workflow: Workflow<Input>,
    input: NoInfer<Input>,
    to?: ServiceHost,
  ): Promise<void> {
    const status = await this.time.advanceThrough(
      this.handle({ run: ({ workflows }) => workflows.start(workflow, input) }, to),
    )
    assert.ok(status < 300, `starting the run returned status ${status}`)
  }

  /** Starts runs outside of any instance. An instance finds them at its next poll. */
  async insert<Input>(
    workflow: Workflow<Input>,
    ...inputs: readonly NoInfer<Input>[]
  ): Promise<void> {
    await this.trips.transaction({ timeoutMs: 50_000 }, async (tx) => {
      for (const input of inputs) await holdfast.in(tx).workflows.start(workflow, input)
    })
  }

  /** Cancels a run from a handler. */
  async cancel(workflow: Workflow, id: string, to?: ServiceHost): Promise<string | undefined> {
    let result: string | undefined
    await this.handle(
      { run: async ({ workflows }) => (result = await workflows.cancel(workflow, id)) },
      to,
    )
    return result
  }

  /** Returns a run of the workflow `trip` as an operator sees it. */
  show(id: string): Promise<WorkflowDetails> {
    return showRun(this.trips, { name: 'trip', id })
  }

  /** Retries a run of the workflow `trip` as an operator. */
  async retry(id: string): Promise<void> {
    await retryRun(operatorStore(this.trips), { name: 'trip', id }, { actor: 'ann' })
  }

  /** Holds the next request for an operation, before it is delivered, until the gate is opened. */
  hold(operation: string): Gate {
    const gate = new Gate()
    const next = this.intercept
    this.intercept = async (each, send) => {
      if (each === operation) await gate.pass()
      return next(each, send)
    }
    return gate
  }

  /** Waits until a run has been suspended at a step. */
  async untilWaiting(id: string, step: string): Promise<void> {
    const text = `select from hf.job where run_id = $1 and status = 'scheduled' and (checkpoint->'steps')::jsonb ? $2`
    await this.time.advanceUntil(
      async () => (await this.trips.query(text, [id, step])).rowCount === 1,
    )
  }

  /** Counts the workflow telemetry events of one kind. */
  count(change: string): number {
    return this.telemetry.filter((each) => each.type === 'workflow' && each.change === change)
      .length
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

  /** Waits until the run has finished, or until `isDone` accepts it. */
  async until<Result>(
    workflow: Workflow<never, Result>,
    id: string,
    isDone: (found: WorkflowSnapshot<Result>) => boolean = ({ status }) =>
      ['completed', 'failed', 'compensated'].includes(status),
  ): Promise<WorkflowSnapshot<Result>> {
    return this.time.advanceUntil(async () => {
      const found = await holdfast.in(this.trips).workflows.get(workflow, id)
      return found !== undefined && isDone(found) ? found : undefined
    })
  }

  /** Returns the `log` table of a service. */
  async lines(name: 'trips' | 'hotel'): Promise<string[]> {
    const { rows } = await this[name].query<{ line: string }>('select line from log order by n')
    return rows.map(({ line }) => line)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.time.advanceThrough(Promise.all(this.#hosts.map((host) => host.drain())))
    await Promise.all(this.#pools.map(async (pool) => pool[Symbol.asyncDispose]()))
  }
}

/** Takes every run from its worker at once, as a poll does when a lease has expired. */
export async function expireClaims(db: Database): Promise<void> {
  await db.query(
    `update hf.job set status = 'ready', owner = null, wake_at = now(), crashes = crashes + 1 where owner is not null`,
  )
}

/** Stops the first caller of `pass` until the test opens it. Disposing of it opens it. */
export class Gate implements Disposable {
  readonly #reached = Promise.withResolvers<void>()
  readonly #opened = Promise.withResolvers<void>()
  #isUsed = false

  /** Resolves when a caller has been stopped. */
  get reached(): Promise<void> {
    return this.#reached.promise
  }

  async pass(): Promise<void> {
    if (this.#isUsed) return
    this.#isUsed = true
    this.#reached.resolve()
    await this.#opened.promise
  }

  open(): void {
    this.#opened.resolve()
  }

  [Symbol.dispose](): void {
    this.open()
  }
}
