/** The tenants of the combined system (`test/combined`) in the cluster, and their checks. */
import assert from 'node:assert/strict'
import type { Checks } from 'holdfast-dev/sim'
import { assertBackgroundWorkRanOnce } from '../combined/checks.ts'
import {
  assertSettled,
  createDriver,
  type Databases,
  type Environment,
  type Exchange,
} from '../combined/clients.ts'
import { runGroups, type Tenant } from '../combined/tenants.ts'
import { eventually } from '../support/eventually.ts'
import { type Cluster, COMBINED_DATABASES, PORT } from './cluster.ts'
import type { History } from './history.ts'
import type { Host } from './host.ts'
import { query } from './primary-monitor.ts'
import { nowMs } from './wait.ts'

const PAUSE_MS = 300

const originOf = ({ address }: Host): string => `http://${address}:${PORT}`

/** Runs groups of tenants from its creation until `stop` is called. */
export class CombinedLoad implements Databases {
  readonly environment: Environment
  readonly #cluster: Cluster
  readonly #history: History
  readonly #finished: Tenant[] = []
  readonly #running: Promise<void>
  #isStopped = false
  #failure: unknown

  constructor(cluster: Cluster, history: History) {
    this.environment = cluster.combinedEnvironment('postgres')
    this.#cluster = cluster
    this.#history = history
    this.#running = this.#run().catch((error: unknown) => void (this.#failure = error))
  }

  readonly always: Checks = {
    'tenants read their own writes, and only those': () => assert.ifError(this.#failure),
  }

  readonly eventually: Checks = {
    "no tenant's effect is lost, repeated or leaked": () => assertSettled(this, this.#finished),
    'no round of a leader or slot of a schedule is repeated': () =>
      assertBackgroundWorkRanOnce(this.read),
    'moves leave no slot, publication or subscription': async () => {
      const text = `select slot_name from pg_replication_slots
        union select pubname from pg_publication union select subname from pg_subscription`
      assert.deepEqual(await this.read('wallets', text), [])
    },
  }

  /** Runs a statement on every shard of a service. */
  readonly read = async (service: string, text: string, node = this.#cluster.monitor.primary) => {
    const shards = Object.entries(COMBINED_DATABASES).filter(([suffix]) =>
      suffix.startsWith(service.toUpperCase()),
    )
    return (await Promise.all(shards.map(([, name]) => query(node, name, text)))).flat()
  }

  /** Waits until a tenant has completed a workflow with its job, and has read its projection. */
  async waitForProgress(): Promise<void> {
    const sinceMs = nowMs()
    const hasRead = () =>
      this.#history
        .since('combined', sinceMs)
        .some(({ id, outcome }) => id === 'GET /balance' && outcome === 'ok')
    await eventually(() => this.#failure !== undefined || hasRead(), 'a tenant completes a round')
    assert.ifError(this.#failure)
  }

  /** Waits for the current group, and starts no other. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
    assert.ifError(this.#failure)
  }

  async #run(): Promise<void> {
    const driver = createDriver({
      origins: () => this.#cluster.combined.map(originOf),
      pauseMs: PAUSE_MS,
      onExchange: (exchange) => this.#record(exchange),
    })
    for await (const group of runGroups(driver, () => this.#isStopped))
      this.#finished.push(...group)
  }

  #record({ origin, request, response, startedMs, endedMs }: Exchange): void {
    const isOk = response !== undefined && response.status < 300
    const problem: { code?: string; effect?: string } = isOk
      ? {}
      : JSON.parse(response?.text ?? '{"code":"no response"}')
    this.#history.attempts.push({
      operation: 'combined',
      id: `${request.method} ${request.path}`,
      host: this.#cluster.combined.find((host) => originOf(host) === origin)?.name ?? origin,
      startedMs,
      endedMs,
      outcome: isOk ? 'ok' : problem.effect === 'none' ? 'failed' : 'unknown',
      code: problem.code,
    })
  }
}
