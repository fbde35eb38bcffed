/**
 * Runs the shop on real PostgreSQL and Kafka, configured through the environment.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type RunningSystem, serve, type ServeOptions } from 'holdfast/services'
import { Pool } from 'pg'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { byKey } from '../broker-rig.ts'
import { type CliResult, runCli } from '../command-line.ts'
import { freshPostgresUrl } from '../databases.ts'
import { eventually } from '../eventually.ts'
import { declareShop, type ShopOptions, type Step } from './system.ts'

/** The databases and the instances of one shop. */
export class Deployment {
  readonly name: string
  readonly environment: Record<string, string>
  readonly ledger: Pool
  readonly telemetry: TelemetryEvent[] = []
  readonly #instances: RunningSystem[] = []

  private constructor(name: string, environment: Record<string, string>) {
    this.name = name
    this.environment = environment
    this.ledger = new Pool({ connectionString: environment['DATABASE_URL_LEDGER'], max: 1 })
    // The server can stop before an ended connection has closed.
    this.ledger.on('error', () => {})
  }

  static async create(name: string, url: string, replicas = 1): Promise<Deployment> {
    return new Deployment(name, {
      SHOP: name,
      PORT: '0',
      HOLDFAST_INTERNAL_HOST: '127.0.0.1',
      HOLDFAST_LOG_LEVEL: process.env['TEST_LOGS'] ? 'warn' : 'error',
      HOLDFAST_KAFKA_URL: url,
      HOLDFAST_KAFKA_REPLICAS: String(replicas),
      DATABASE_URL_ORDERS: await freshPostgresUrl('core'),
      DATABASE_URL_LEDGER: await freshPostgresUrl('core'),
    })
  }

  /** Starts an instance with the comma-separated `services`. */
  async start(
    services: string,
    options: ShopOptions & Pick<ServeOptions, 'broker'> = {},
  ): Promise<RunningSystem> {
    const running = await serve(declareShop(this.name, options).shop, {
      environment: { ...this.environment, HOLDFAST_SERVICES: services },
      onTelemetry: (each) => void this.telemetry.push(each),
      ...(options.broker && { broker: options.broker }),
    })
    this.#instances.push(running)
    return running
  }

  /** Commits events on the first instance. */
  async send(event: 'placed' | 'shipped', steps: readonly Step[]): Promise<void> {
    const response = await fetch(`${this.#instances[0]?.origin}/send`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ event, steps }),
    })
    assert.ok(response.ok, await response.text())
  }

  async count(rows = 'seen'): Promise<number> {
    return Number((await this.ledger.query(`select count(*) from ${rows}`)).rows[0].count)
  }

  /** Waits for at least `count` effects, and returns all of them by key, in order. */
  async seen(count: number): Promise<ReturnType<typeof byKey>> {
    await eventually(async () => (await this.count()) >= count, `${count} effects`)
    return byKey((await this.ledger.query<Step>('select key, n from seen order by place')).rows)
  }

  async waitForError(pattern: RegExp): Promise<void> {
    await eventually(
      () =>
        this.telemetry.some(
          (each) => each.type === 'error' && pattern.test(`${each.code} ${String(each.error)}`),
        ),
      String(pattern),
    )
  }

  async cli(...args: readonly string[]): Promise<CliResult> {
    // A module is evaluated only once, so each shop's system needs its own file.
    await using folder = await mkdtempDisposable(join(tmpdir(), 'holdfast-shop-'))
    await writeFile(
      join(folder.path, 'system.ts'),
      `import { declareShop } from '${import.meta.resolve('./system.ts')}'
       export const { shop } = declareShop('${this.name}')`,
    )
    return await runCli([...args, folder.path], {
      ...this.environment,
      HOLDFAST_SERVICES: 'ledger',
    })
  }

  async stop(): Promise<void> {
    await Promise.all(this.#instances.splice(0).map(async (each) => each.drain()))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
    await this.ledger.end()
  }
}
