/** Runs the tenants, the routine operations and the measurements of the soak test side by side. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { assertBackgroundWorkRanOnce, assertNothingLostOrLeaked } from '../combined/checks.ts'
import { createDriver } from '../combined/clients.ts'
import { runGroups, type Tenant } from '../combined/tenants.ts'
import { TABLES } from '../combined/wallets.ts'
import { eventually } from '../support/eventually.ts'
import type { Deployment } from './deployment.ts'
import { FILLED_MS, sample, type Series } from './measurements.ts'
import { pollConsole } from './poll-console.ts'
import { MINUTE_MS, type Point } from './trends.ts'

/** It divides ten minutes, so that the windows that are compared have the same operations. */
const CYCLE_MS = 5 * MINUTE_MS
const SAMPLE_MS = 20_000
const CONSOLE_POLL_MS = 5_000

/** A group of tenants needs about two thirds of this time, so the load does not depend on the machine's speed. */
const GROUP_MS = 25_000
const REQUEST_PAUSE_MS = 250

/** By this time, the work that a frozen tenant has left has usually finished. */
const CHECK_DELAY_MS = 20_000

const TENANT_TABLES = {
  wallets: TABLES,
  ledger: ['booking', 'hold', 'note'],
  reports: ['statement'],
}

/** What happened during a run. */
export interface Recording {
  /** The latency of each successful request, in ms. */
  readonly latencies: Point[]
  readonly failedRequests: string[]
  readonly operations: { readonly name: string; readonly atMs: number }[]
  readonly series: Series[]
  /** The errors that ended the run early. */
  readonly errors: string[]
}

export class Run {
  readonly #recording: Recording = {
    latencies: [],
    failedRequests: [],
    operations: [],
    series: [],
    errors: [],
  }
  readonly #deployment: Deployment
  readonly #durationMs: number
  readonly #startedMs = performance.now()

  constructor(deployment: Deployment, durationMs: number) {
    this.#deployment = deployment
    this.#durationMs = durationMs
  }

  async run(): Promise<Recording> {
    const deployment = this.#deployment
    const { series, operations } = this.#recording
    const repeat = (name: string, firstMs: number, operation: () => Promise<void>) =>
      this.#every(CYCLE_MS, firstMs, () => {
        console.log(`${(this.#nowMs() / MINUTE_MS).toFixed(1).padStart(5)} min  ${name}`)
        operations.push({ name, atMs: this.#nowMs() })
        return operation()
      })
    const tasks = [
      this.#runTenants(),
      this.#every(SAMPLE_MS, 0, () => sample(deployment, series, this.#nowMs())),
      this.#every(CONSOLE_POLL_MS, FILLED_MS, () => pollConsole(deployment.consoleOrigin)),
      repeat('pg_dump', 10_000, () => deployment.dump()),
      repeat('certificate rotation', 70_000, () => deployment.rotateCertificates()),
      repeat('deploy', 130_000, () => deployment.deploy()),
      repeat('override', 170_000, () => deployment.override()),
    ]
    await Promise.all(tasks.map((task) => task.catch(this.#fail)))
    return this.#recording
  }

  readonly #fail = (error: unknown): void => void this.#recording.errors.push(String(error))

  #nowMs(): number {
    return performance.now() - this.#startedMs
  }

  #isOver(): boolean {
    return this.#nowMs() >= this.#durationMs || this.#recording.errors.length > 0
  }

  async #every(intervalMs: number, firstMs: number, work: () => Promise<void>): Promise<void> {
    for (let dueMs = firstMs; !this.#isOver(); await sleep(500)) {
      if (this.#nowMs() < dueMs) continue
      await work()
      dueMs += intervalMs
    }
  }

  async #runTenants(): Promise<void> {
    const { latencies, failedRequests } = this.#recording
    const driver = createDriver({
      origins: () => this.#deployment.origins,
      pauseMs: REQUEST_PAUSE_MS,
      onExchange: ({ request, response, startedMs, endedMs }) => {
        const atMs = Math.round(this.#nowMs())
        if (response !== undefined && response.status < 300)
          latencies.push([atMs, endedMs - startedMs])
        else
          failedRequests.push(`${request.path} at ${atMs} ms: ${response?.text ?? 'no response'}`)
      },
    })
    const checks = []
    let nextMs = GROUP_MS
    for await (const group of runGroups(driver, () => this.#isOver())) {
      checks.push(this.#checkAndDelete(group).catch(this.#fail))
      await sleep(Math.max(0, nextMs - this.#nowMs()))
      nextMs = this.#nowMs() + GROUP_MS
    }
    await Promise.all(checks)
    await assertBackgroundWorkRanOnce(this.#deployment.databases.read)
  }

  /** The reconciliation reads all deposits, so the load would grow if the application's rows stayed. */
  async #checkAndDelete(group: readonly Tenant[]): Promise<void> {
    const { read } = this.#deployment.databases
    await sleep(CHECK_DELAY_MS)
    const options = { mayWorkflowsBeCanceled: false, hasOtherTenants: true }
    // The reconciliation can book a deposit before its event arrives, which would then book it again.
    const pending = `select event from (select outbox::text from hf.outbox union all select waiting_event::text from hf.waiting_event)
      as events(event) where event ~ '(${group.map(({ name }) => name).join('|')})\\M'`
    await eventually(async () => assert.deepEqual(await read('wallets', pending), []))
    await eventually(() => assertNothingLostOrLeaked(read, group, options))
    const names = group.map(({ name }) => `'${name}'`).join()
    for (const [service, tables] of Object.entries(TENANT_TABLES)) {
      const deletes = tables.map((table) => `delete from ${table} where tenant in (${names});`)
      await read(service, `do $$ begin ${deletes.join('')} end $$`)
    }
  }
}
