/**
 * Runs a system with one service in virtual time, while a script causes deploys, outages and locks at exact moments.
 */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { HoldfastError } from 'holdfast'
import type { System } from 'holdfast/services'
import { createServiceHost, type ServiceSnapshot, type TelemetryEvent } from 'holdfast/internal'
import type { SimulateOptions, WorkloadContext } from 'holdfast-dev/sim'
import { openPgliteMemory } from '../../packages/dev/src/pglite/index.ts'
import {
  createConnectionPool,
  type DatabaseServer,
} from '../../packages/dev/src/sim/database/server.ts'
import { never, runAs } from '../../packages/dev/src/sim/kernel/current-process.ts'
import type { Process, ProcessMain } from '../../packages/dev/src/sim/kernel/process.ts'
import type { RunControls } from '../../packages/dev/src/sim/run/driver.ts'
import { simulateEach } from '../../packages/dev/src/sim/run/simulate.ts'
import type { Database } from '../../src/core/db/database.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { WorkerDeclarations } from '../../src/core/runtime/work.ts'
import { workerSystem } from '../../src/services/model/worker-system.ts'
import { toEventRecord } from '../../src/core/telemetry/event-log.ts'

/** What a script can do. Node's timers use virtual time in it. */
export class ScriptedCluster {
  readonly workload: WorkloadContext
  readonly server: DatabaseServer
  /** The script's own connections. */
  readonly db: Database
  /** What the processes have reported at the level `error`, as JSON. */
  readonly errors: string[] = []
  readonly #cluster: RunControls['cluster']

  constructor({ cluster }: RunControls, workload: WorkloadContext) {
    const [server] = cluster.servers.values()
    const client = cluster.processes.find(({ name }) => name === 'client')?.alive
    assert.ok(server && client)
    this.workload = workload
    this.server = server
    this.db = openDatabase(createConnectionPool(server, client), client.world)
    this.#cluster = cluster
  }

  instance(index: number): Process {
    return this.#cluster.services[index] ?? assert.fail(`there is no instance ${index}`)
  }

  /** Shuts an instance down gracefully. */
  async stop(index: number): Promise<void> {
    const running = this.#findRunning(index) ?? assert.fail(`instance ${index} is not running`)
    await runAs(running.incarnation, () => running.stop())
    await sleep(1)
    this.instance(index).crash('stopped')
  }

  async start(index: number): Promise<void> {
    this.instance(index).start()
    while (this.#findRunning(index) === undefined) await sleep(100)
  }

  /** Starts another program on the service's database, as `startWorker` does. */
  async startWorker(declarations: WorkerDeclarations): Promise<{ drain(): Promise<void> }> {
    const system = workerSystem(declarations)
    const name = `program-${this.#cluster.processes.length}`
    let drain: (() => Promise<void>) | undefined
    const main: ProcessMain = async (incarnation) => {
      const host = createServiceHost({
        system,
        service: system.services[0] ?? assert.fail(),
        world: incarnation.world,
        connections: createConnectionPool(this.server, incarnation),
        migrations: [],
        resolve: this.#cluster.resolve,
        onTelemetry: this.#cluster.createTelemetryListener(name),
      })
      await host.start()
      drain = () => runAs(incarnation, () => host.drain())
      await never()
    }
    const process = this.#cluster.addProcess(name, main, { isFramework: true })
    const isStarting = (): boolean => drain === undefined && process.alive !== undefined
    process.start()
    do await sleep(100)
    while (isStarting())
    assert.ok(drain, `${name} did not start: ${process.lastExitReason}`)
    return { drain }
  }

  inspect(index: number): Promise<ServiceSnapshot> {
    const running = this.#findRunning(index) ?? assert.fail(`instance ${index} is not running`)
    return runAs(running.incarnation, () => running.inspect())
  }

  onTelemetry(event: TelemetryEvent): void {
    const record = toEventRecord(event, 0)
    if (record.level === 'error') this.errors.push(JSON.stringify(record))
  }

  /** Breaks all connections, and refuses new ones until `during` has finished. */
  async restartDatabase(during: () => Promise<unknown>): Promise<void> {
    const acquire = mock.method(this.server, 'acquire', () => {
      throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the connection was refused' })
    })
    await this.isolateDatabase(during)
    acquire.mock.restore()
  }

  /** Like `restartDatabase`, but attempts to connect get no response. */
  async isolateDatabase(during: () => Promise<unknown>): Promise<void> {
    this.server.disconnectAll()
    await during()
    this.server.acceptConnections()
  }

  #findRunning(index: number) {
    const { alive } = this.instance(index)
    return this.#cluster.listRunning().find(({ incarnation }) => incarnation === alive)
  }
}

/** Fails if the script throws, or if one of the simulator's own checks fails. */
export async function runScript(
  system: System,
  options: SimulateOptions,
  script: (cluster: ScriptedCluster) => Promise<void>,
): Promise<void> {
  let controls: RunControls | undefined
  let cluster: ScriptedCluster | undefined
  let finished: Promise<void> | undefined
  const [result] = await simulateEach(system, {
    seeds: 1,
    faults: [],
    ...options,
    postgres: openPgliteMemory,
    connectionsMax: 100,
    driver: (run) => {
      controls = run
      return { intercept: (_, inner) => inner, onTelemetry: (event) => cluster?.onTelemetry(event) }
    },
    workload: (workload) => {
      cluster = new ScriptedCluster(controls ?? assert.fail(), workload)
      return (finished = script(cluster))
    },
  })
  // The script's own error has a stack and a diff.
  if (result?.violations[0]?.kind === 'workload-error') await finished
  assert.deepEqual([result?.violations, result?.unconfirmed], [[], []])
}
