/**
 * Runs the scenario's workload in the client process, and tells the phases how far it has come.
 */
import type { TelemetryEvent } from 'holdfast/internal'
import { createSqlFunction } from '../checks/invariants/invariants.ts'
import { createOverrider, createQuerier, createWorkClient } from '../cluster/direct-access.ts'
import {
  PendingTasks,
  createWorkloadContext,
  describeWorkloadError,
  type WorkloadContext,
} from '../cluster/workload.ts'
import { CLIENT, type Incarnation } from '../kernel/process.ts'
import type { Assembly } from './assembly.ts'
import { isLongOneShot } from './recovery/idle-time.ts'

/** The workload of one run. */
export class RunningWorkload {
  readonly #assembly: Assembly
  readonly #pendingTasks = new PendingTasks()
  #clients = 0
  #hasReturned = false

  constructor(assembly: Assembly) {
    this.#assembly = assembly
  }

  /** The largest count that the workload has passed to `concurrently`. */
  get clients(): number {
    return this.#clients
  }

  /**
   * True once every client has finished or been stopped, including those that the workload did not
   * await.
   */
  get isFinished(): boolean {
    return this.#assembly.limiter.isClosed || (this.#hasReturned && this.#pendingTasks.isEmpty)
  }

  /** The workload is asleep if it waits for nothing but timers that were set for over a minute. */
  get state(): 'running' | 'asleep' | 'finished' {
    if (this.isFinished) return 'finished'
    const { cluster, network, scheduler } = this.#assembly
    const client = cluster.processes.find(({ name }) => name === CLIENT)?.alive
    if (client === undefined || network.describeResources(client).length > 0) return 'running'
    const timers = scheduler
      .listEvents()
      .filter(({ event }) => event.actor === client && event.recurs === undefined)
    return timers.length > 0 && timers.every(isLongOneShot) ? 'asleep' : 'running'
  }

  /** Starts the client process. Call it only once. */
  start(): void {
    const { cluster, options, invariants, violations } = this.#assembly
    cluster.startClient(async (incarnation) => {
      const onTelemetry = cluster.createTelemetryListener('client')
      try {
        const workloadDone = options.workload?.(this.#createContext(incarnation, onTelemetry))
        invariants.begin()
        await workloadDone
      } catch (error) {
        violations.report(
          'workload-error',
          'the workload does not throw',
          describeWorkloadError(error),
        )
      }
      this.#hasReturned = true
    })
  }

  #createContext(
    incarnation: Incarnation,
    onTelemetry: (event: TelemetryEvent) => void,
  ): WorkloadContext {
    const { system, options, workers, cluster, network, stubs, features, limiter, recorder } =
      this.#assembly
    return createWorkloadContext({
      system,
      override: createOverrider(workers.system, cluster.servers, incarnation),
      holdfast: createWorkClient(workers.system, cluster.servers, incarnation, {
        onTelemetry,
        environment: options.environment,
        track: (operation, call) => limiter.run(() => recorder.track(operation, call)),
        findWorker: (database) => workers.find(database),
      }),
      sql: createSqlFunction(createQuerier(cluster.servers, incarnation)),
      world: incarnation.world,
      state: stubs.state,
      typedNetwork: network.connect(incarnation),
      watchClient: (client) =>
        features.reduce((each, feature) => feature.watchClient?.(each) ?? each, client),
      record: (operation, outcome) => recorder.record(operation, outcome),
      resolve: cluster.resolve,
      onTelemetry,
      only: options.onlyClients,
      isSerial: options.isSerial,
      limiter,
      pendingTasks: this.#pendingTasks,
      onClientCount: (clients) => {
        this.#clients = Math.max(this.#clients, clients)
      },
    })
  }
}
