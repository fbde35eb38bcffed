/** Runs the owner of a stream and a follower on real databases, over an in-memory network. */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import type { SqlExecutor } from 'holdfast'
import {
  type CommandContext,
  type QueryContext,
  type Service,
  service,
  system,
} from 'holdfast/services'
import type { TransactionIsolation } from '../../../../src/core/model/executor.ts'
import type { Follower, Stream } from 'holdfast/event-sourcing'
import { encodePrincipal } from '../../../../src/core/runtime/principal.ts'
import { readWorkerSettings } from '../../../../src/core/worker/worker-config.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import type { ServiceHost } from '../../../../src/services/host/host.ts'
import { assembleHost } from '../../../../src/serve/assemble-host.ts'
import type { TelemetryEvent } from '../../../../src/core/telemetry/events.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../../src/core/base/world/node.ts'
import type { DatabaseEngine, FreshDatabase } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { ManualNetwork } from '../../../support/manual-world.ts'
import {
  account,
  type Bank,
  bank,
  ownerDatabase,
  readerDatabase,
  reports,
  tenantReports,
  toBank,
} from './accounts.ts'

type Command = CommandContext<Bank, Bank['run'], SqlExecutor>
type Query = QueryContext<Bank['ask'], SqlExecutor>

/** What the services declare. */
export interface Release {
  /** The value of HOLDFAST_RELEASE, or `null` if it is not set. @defaultValue 'v1' */
  readonly name?: string | null
  readonly contract?: Bank
  readonly stream?: Stream
  readonly isolation?: string
  readonly hasTenancy?: boolean
  /** Added to the owner's `tenancy.withoutTenant`. */
  readonly withoutTenant?: readonly string[]
  readonly hasFollowerTenancy?: boolean
  /** The owner then stores events for it, whether or not it runs. */
  readonly follower?: Follower<SqlExecutor>
}

/** Says who sends a request. */
interface Sender {
  readonly tenant?: string
  readonly caller?: string
}

const CREATE_ROLE = `
  do $$ begin create role stream_tenant; exception when duplicate_object or unique_violation then null; end $$`

const TABLES = {
  bank: `create table note (line text); ${CREATE_ROLE}`,
  reports: `create table seen (place serial, tenant text, account text, version int, payload jsonb);
    ${CREATE_ROLE}`,
}

type Name = keyof typeof TABLES

function declareReader({ follower, hasFollowerTenancy }: Release): Service {
  const followers = follower === undefined ? [] : [follower]
  const options = { uses: [toBank], followers, handlers: {} }
  return hasFollowerTenancy === true
    ? service(tenantReports, readerDatabase, { ...options, tenancy: { role: 'stream_tenant' } })
    : service(reports, readerDatabase, options)
}

/** The running services. Disposing of it stops them. */
export class StreamRig implements AsyncDisposable {
  readonly telemetry: TelemetryEvent[] = []
  /** While it is true, the follower acknowledges events without handling them. */
  isLosingEvents = false
  readonly #world = {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
    network: new ManualNetwork(),
  }
  readonly #engine: DatabaseEngine
  readonly #pools = new Map<Name, FreshDatabase>()
  readonly #hosts = new Map<Name, ServiceHost>()
  readonly #listening = new Set<Name>()
  readonly #works: ((context: Command & Query) => unknown)[] = []

  private constructor(engine: DatabaseEngine) {
    this.#engine = engine
  }

  /** Starts the owner. */
  static async open(engine: DatabaseEngine, release: Release = {}): Promise<StreamRig> {
    const rig = new StreamRig(engine)
    await rig.deploy('bank', release)
    return rig
  }

  /** Starts a service, or replaces it with another release. */
  async deploy(name: Name, release: Release): Promise<void> {
    await this.#hosts.get(name)?.drain()
    const pool = this.#pools.get(name) ?? (await this.#engine.fresh('core'))
    this.#pools.set(name, pool)
    const services = {
      bank: this.#declareOwner(release),
      reports: declareReader(release),
    }
    const host = assembleHost({
      service: services[name],
      system: system('banking', { services: Object.values(services) }),
      world: this.#world,
      connections: { exclusive: false, acquire: (ms) => pool.acquire(ms), close: async () => {} },
      migrations: [{ number: 1, name: 'tables', sql: TABLES[name] }],
      resolve: (target) => `http://${target}:1`,
      access: 'audit',
      worker: readWorkerSettings(
        {},
        release.name === null ? {} : { HOLDFAST_RELEASE: release.name ?? 'v1' },
      ),
      onTelemetry: (each) => void this.telemetry.push(each),
    })
    this.#hosts.set(name, host)
    await host.start()
    if (this.#listening.has(name)) return
    this.#listening.add(name)
    await this.#world.network.listen({ host: name, port: 1 }, async (request) =>
      name === 'reports' && this.isLosingEvents
        ? { status: 204, headers: {}, body: new Uint8Array() }
        : this.host(name).handle(request),
    )
  }

  #declareOwner(release: Release): Service {
    const { contract = bank, stream = account, isolation, hasTenancy, withoutTenant = [] } = release
    // The runtime also accepts 'repeatable read', which the type does not offer.
    const level = (isolation ?? 'read committed') as TransactionIsolation
    // A function is registered either for `run` or for `ask`.
    const perform = (context: Command | Query) =>
      this.#works[context.input.work]?.(context as Command & Query)
    return service(
      contract,
      { ...ownerDatabase, isolation: level },
      {
        streams: [stream],
        ...(hasTenancy === true
          ? { tenancy: { role: 'stream_tenant', withoutTenant: ['history', ...withoutTenant] } }
          : {}),
        handlers: {
          run: async (context) =>
            (await perform(context)) === 'refuse' ? context.refuse.no({}) : undefined,
          ask: async (context) => {
            await perform(context)
            return null
          },
          history: ({ streams, input }) => streams.feed(stream, input),
        },
      },
    )
  }

  host(name: Name): ServiceHost {
    const host = this.#hosts.get(name)
    assert.ok(host)
    return host
  }

  /** Runs `work` as a command and returns its result. Rejects with an error that has the response's code. */
  run<T>(work: (context: Command) => T | Promise<T>, sender: Sender = {}): Promise<T> {
    return this.#perform('run', work, sender)
  }

  /** Like `run`, as a query. */
  ask<T>(work: (context: Query) => T | Promise<T>, sender: Sender = {}): Promise<T> {
    return this.#perform('ask', work, sender)
  }

  async #perform<T>(
    operation: string,
    work: (context: Command & Query) => T | Promise<T>,
    sender: Sender,
  ): Promise<T> {
    const results: T[] = []
    const count = this.#works.push(async (context) => (results[0] = await work(context)))
    // A loaded machine can make the service shed a request, which then has no effect.
    for (let attempts = 1; ; attempts += 1) {
      try {
        await this.send(operation, { work: count - 1 }, sender)
        break
      } catch (error) {
        if (Reflect.get(Object(error), 'code') !== 'HF_OVERLOADED' || attempts === 500) throw error
        await delay(50)
      }
    }
    // The request has succeeded, so `work` has returned.
    return results[0] as T
  }

  /** Sends a request to the owner. */
  async send(operation: string, input: unknown, { tenant, caller = 'test' }: Sender = {}) {
    const principal =
      tenant === undefined ? {} : { 'holdfast-principal': encodePrincipal({ id: 'u', tenant }) }
    const { status, body } = await this.host('bank').handle({
      method: 'POST',
      path: `/bank/${operation}`,
      headers: {
        'content-type': 'application/json',
        'holdfast-deadline-ms': '50000',
        ...principal,
      },
      caller,
      signal: new AbortController().signal,
      readBody: () => Buffer.from(JSON.stringify(input)),
    })
    const json = JSON.parse(Buffer.from(body).toString() || 'null')
    if (status < 300) return json
    throw Object.assign(new Error(json.detail ?? json.title), { status, code: json.code })
  }

  /** Returns the first column of a query's rows. */
  async column(name: Name, text: string): Promise<unknown[]> {
    const pool = this.#pools.get(name)
    assert.ok(pool)
    const { rows } = await openDatabase(pool, this.#world).query(text, [], { timeoutMs: 50_000 })
    return rows.map((row) => Object.values(row)[0])
  }

  /** Waits until the history has been read and the outbox is empty. */
  async settle(): Promise<void> {
    await this.waitFor('reports', 'select bool_and(completed_at is not null) from hf.follower')
    // An event whose first attempt fails or is slow moves from the outbox to the work queue.
    await this.waitFor(
      'bank',
      'select not exists (select from hf.outbox union all select from hf.waiting_event)',
    )
  }

  async waitFor(name: Name, condition: string): Promise<void> {
    await eventually(async () => {
      const lastError = this.telemetry.findLast(({ type }) => type === 'error')
      assert.equal((await this.column(name, condition))[0], true, JSON.stringify(lastError))
    }, condition)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#hosts.values()].map((host) => host.drain()))
    await Promise.all([...this.#pools.values()].map(async (pool) => pool[Symbol.asyncDispose]()))
  }
}
