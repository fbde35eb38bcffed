/**
 * Runs the workers and clients that a program creates with `startWorker`, `connect` and `createConsole`.
 *
 * Programs share Holdfast's modules with the simulator. A worker gets the same host, timers and connections as a
 * simulated service, inside the program's own incarnation. It therefore crashes with the program, and its polls do not
 * prevent the skipping of idle time. The program's own pool reaches the same database through the wire protocol.
 */
import { AsyncResource } from 'node:async_hooks'
import type { Replacement } from 'holdfast'
import {
  assert,
  checkReplacements,
  type ConnectionPool,
  createErrorHook,
  devHooks,
  interceptProcess,
  interceptWorkerStart,
  type LaunchedWorker,
  launchWorker,
  openDatabase,
  type Service,
  type SimulatedProcess,
  type SimulatedWorker,
  type TelemetryEvent,
  type TelemetryListener,
  observeLoadedPg,
  type WorkerSimulator,
  workerSystem,
  workOf,
} from 'holdfast/internal'
import { readSettings } from '../../wire/index.ts'
import { markFrameworkStatement } from '../database/program-statements.ts'
import { createConnectionPool, type DatabaseServer } from '../database/server.ts'
import { afterCommitOfLastStatement } from '../database/session.ts'
import { withStatementStacks } from '../database/statement-origin.ts'
import { currentExecutionContext, type ExecutionContext } from '../kernel/current-process.ts'
import type { Incarnation } from '../kernel/process.ts'
import type { ClusterFeature, ServiceParts } from './cluster-feature.ts'
import { createInstruments, type InstrumentOptions } from './instruments.ts'

/** The parts of the cluster that Holdfast uses inside a program. */
export interface EmbeddingOptions extends InstrumentOptions {
  readonly server: DatabaseServer
  readonly features: readonly ClusterFeature[]
  readonly replacements?: readonly Replacement[] | undefined
  readonly createTelemetryListener: (name: string) => TelemetryListener
  /** Receives the declarations of a worker before it starts. */
  readonly onWorker?: ((server: DatabaseServer, worker: Service) => void) | undefined
}

const embedded = new WeakMap<ExecutionContext, EmbeddedHoldfast>()

function findCurrent(): EmbeddedHoldfast | undefined {
  const actor = currentExecutionContext()
  return actor && embedded.get(actor)
}

/** Holdfast in one incarnation of a program. */
export class EmbeddedHoldfast implements SimulatedProcess, WorkerSimulator {
  /** The starts of the program's workers, including those that have ended. */
  readonly starts: Promise<unknown>[] = []
  readonly #incarnation: Incarnation
  readonly #options: EmbeddingOptions
  readonly #onTelemetry: TelemetryListener
  #beforeAccess: ServiceParts['beforeAccess']

  constructor(incarnation: Incarnation, options: EmbeddingOptions) {
    this.#incarnation = incarnation
    this.#options = options
    this.#onTelemetry = options.createTelemetryListener(incarnation.name)
    embedded.set(incarnation, this)
    EmbeddedHoldfast.#installHooks()
  }

  /** The hooks have no effect outside a program, so they stay installed. */
  static #installHooks(): void {
    interceptProcess(findCurrent)
    interceptWorkerStart(findCurrent)
    devHooks.simulatedTimers = () => findCurrent() && currentExecutionContext()?.world.timers
    devHooks.beforeClientTransaction = () => {
      const current = findCurrent()
      return current && current.#beforeAccess?.()
    }
    devHooks.onClientStatement = (text) => {
      const current = findCurrent()
      if (current !== undefined) markFrameworkStatement(current.#incarnation, text)
    }
  }

  startWorker(worker: SimulatedWorker): Promise<LaunchedWorker> {
    observeLoadedPg()
    const started = this.#launch(worker)
    this.starts.push(started)
    return started
  }

  connect(driver: object | undefined): ConnectionPool {
    const { options = '' }: { readonly options?: string } = driver ?? {}
    const startup = readSettings(new Map([['options', options]]))
    return createConnectionPool(this.#options.server, this.#incarnation, startup)
  }

  onCommitted(event: TelemetryEvent): void {
    this.#onTelemetry(event)
  }

  onWritten(event: TelemetryEvent): void {
    afterCommitOfLastStatement(
      this.#incarnation,
      AsyncResource.bind(() => this.onCommitted(event)),
    )
  }

  async #launch({ driver, options: given, ...settings }: SimulatedWorker): Promise<LaunchedWorker> {
    const [incarnation, options, { around, onError, onTelemetry }] = [
      this.#incarnation,
      this.#options,
      given,
    ]
    // The simulator's faults and checks are written for services, so they see the worker as one.
    const system = workerSystem(given)
    const [service] = system.services
    assert(service !== undefined, 'a worker has one service')
    checkReplacements([service], settings.replacements)
    options.onWorker?.(options.server, service)
    const world = { ...incarnation.world, timers: incarnation.pollTimers }
    const parts = options.features.reduce<ServiceParts>(
      (equipped, feature) => feature.equip?.(equipped, incarnation) ?? equipped,
      { service, system, world, connections: this.connect(driver), watch: (handle) => handle },
    )
    this.#beforeAccess = parts.beforeAccess
    const instruments = createInstruments(options, incarnation, service.name, this.#onTelemetry)
    const errorHook = onError && createErrorHook(onError, instruments.logs)
    // The scenario's replacements take precedence over the program's own.
    const candidates = [...(options.replacements ?? []), ...(settings.replacements ?? [])]
    return launchWorker(workOf(system, withStatementStacks(parts.service)), {
      ...settings,
      ...instruments,
      world: parts.world,
      connections: parts.connections,
      database: openDatabase(parts.connections, parts.world),
      errorHook,
      attemptScope: { around },
      onTelemetry(event) {
        instruments.onTelemetry(event)
        if (event.type === 'error') errorHook?.(event)
        return onTelemetry?.(event)
      },
      replacements: service.dependencies.flatMap(
        ({ name }) => candidates.find((each) => each['~replacement'].name === name) ?? [],
      ),
    })
  }
}
