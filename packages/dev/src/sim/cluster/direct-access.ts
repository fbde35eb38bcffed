/**
 * Lets a workload use the databases directly: for its own SQL, for jobs, workflows and events, and for the operation of
 * `holdfast overrides set --yes`.
 */
import { type Duration, isHoldfastError } from 'holdfast'
import type { System } from 'holdfast/services'
import {
  applicationOf,
  assert,
  createHoldfast,
  durationMs,
  type Holdfast,
  openDatabase,
  registerOperations,
  runOperation,
  type Service,
  SERVICE_OPERATIONS,
  serviceOfSubject,
  serviceOfTarget,
  sleep,
  type TelemetryListener,
  workOf,
  findKeyring,
} from 'holdfast/internal'

import { createConnectionPool, type DatabaseServer } from '../database/server.ts'
import type { Incarnation } from '../kernel/process.ts'

/** The options of `holdfast overrides set`, which `docs/services/overrides.md` describes. */
export interface OverrideOptions {
  /** The time until it expires. Instances take up to 4 seconds to notice it. */
  readonly for: Duration
  readonly pause?: boolean
  readonly concurrency?: number
  /** Per second and instance. */
  readonly rate?: number
  readonly attempts?: number
  readonly deadline?: Duration
  readonly tenant?: string
  readonly caller?: string
}

const TRANSACTION_MS_MAX = 10_000

const RETRY = { delayMs: 500, attemptsMax: 500 }

/** Returns a function that sets an override despite faults, and resolves when it has expired. */
export function createOverrider(
  system: System,
  servers: ReadonlyMap<string, DatabaseServer>,
  client: Incarnation,
): (target: string, options: OverrideOptions) => Promise<void> {
  const { world } = client
  return async (target, options) => {
    const service = serviceOfTarget(system, target)
    const databases = [...servers.values()]
      .filter(({ service: owner }) => owner === service.name)
      .map((server) => openDatabase(createConnectionPool(server, client), world))
    const [database] = databases
    const operation = registerOperations(SERVICE_OPERATIONS).get('overrides.set')
    assert(database !== undefined && operation !== undefined, 'a service has a database')
    const work = workOf(system, service)
    const parameters = { ...options, target, yes: true, actor: 'workload', reason: 'simulation' }
    for (let attempt = 1; ; attempt += 1) {
      try {
        await runOperation(operation, { work, world, database, databases }, parameters)
        return await sleep(world.timers, durationMs(options.for))
      } catch (error) {
        if (!isHoldfastError(error) || error.code === 'HF_USAGE' || attempt === RETRY.attemptsMax)
          throw error
        await sleep(world.timers, RETRY.delayMs)
      }
    }
  }
}

/** Returns the ordinary client, on connections of the workload's process, to which faults apply. */
export function createWorkClient(
  system: System,
  servers: ReadonlyMap<string, DatabaseServer>,
  client: Incarnation,
  observers: {
    readonly onTelemetry: TelemetryListener
    /** The variables of the workers, which may have their keys. */
    readonly environment: Readonly<Record<string, string | undefined>> | undefined
    /** Wraps each call. `operation` is a name such as `worker#welcome`. */
    readonly track: <T>(operation: string, call: () => Promise<T>) => Promise<T>
    /** Returns the workers of a database. */
    readonly findWorker: (database: string) => Service | undefined
  },
): Holdfast {
  const { world } = client
  const application = applicationOf(system)
  return createHoldfast({
    application,
    keyring: findKeyring(observers),
    waits: { world: { clock: world.clock, timers: client.pollTimers } },
    onTelemetry: (_subject, event) => observers.onTelemetry(event),
    async transact(subject, work) {
      const [service, { job }] = [serviceOfSubject(application, subject), subject]
      const own = [...servers.values()].filter((each) => each.service === service)
      const server =
        own.find(({ name }) =>
          observers.findWorker(name)?.jobs.some((each) => each.name === job?.name),
        ) ?? own[0]
      assert(server !== undefined, 'a service has a database')
      const database = openDatabase(createConnectionPool(server, client), world)
      const operation = job?.workflow
        ? `${service}:${job.workflow}`
        : job
          ? `${service}#${job.name}`
          : `${service} emit`
      return observers.track(operation, () =>
        database.transaction({ timeoutMs: TRANSACTION_MS_MAX }, (tx) =>
          work({ '~schema': tx.schema, query: (text, params) => tx.query(text, params) }),
        ),
      )
    },
  })
}

/** Returns a function that runs a statement on its own connection, to which faults apply. */
export function createQuerier(
  servers: ReadonlyMap<string, DatabaseServer>,
  client: Incarnation,
): (name: string, text: string, params: readonly unknown[]) => Promise<Record<string, unknown>[]> {
  return async (name, text, params) => {
    const server = servers.get(name)
    if (server === undefined)
      throw new Error(`'${name}' has no database. Use one of: ${[...servers.keys()].join(', ')}`)
    const database = openDatabase(createConnectionPool(server, client), client.world)
    return [...(await database.query(text, params)).rows]
  }
}
