/**
 * Reaches a running `office` system as an operator does.
 */
import assert from 'node:assert/strict'
import { serve } from 'holdfast/services'
import { connectService } from '../../../src/serve/connections.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { OperationResults } from '../../../src/serve/extensions.ts'
import { createMover } from '../../../src/extensions/sharding/moves/mover.ts'
import type { Mover } from '../../../src/extensions/sharding/moves/move.ts'
import { readConfig } from '../../../src/services/config/config.ts'
import { type CliResult, runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { declareOffice } from './desk/office.ts'

/** The admin tokens of the instance. The first is named `ops`. */
export const TOKENS = {
  HOLDFAST_ADMIN_TOKEN: `ops:${'w'.repeat(32)}`,
  HOLDFAST_ADMIN_READ_TOKEN: 'r'.repeat(32),
}

/** Where the system runs, and the variables with which the command line finds its databases. */
export interface Deployment {
  readonly isSharded: boolean
  readonly origin: string
  readonly adminOrigin: string
  readonly environment: Readonly<Record<string, string>>
}

/** Returns the folder of the system's `system.ts`. */
export function folderOf(isSharded: boolean): string {
  return `test/core/operate/desk/${isSharded ? 'sharded' : 'plain'}`
}

/** The public port, the admin port and the command line. */
export class Office {
  readonly deployment: Deployment

  constructor(deployment: Deployment) {
    this.deployment = deployment
  }

  /** Starts a workflow and emits an event. */
  async open(id: string, key: string): Promise<void> {
    const response = await fetch(`${this.deployment.origin}/open`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ id, key }),
    })
    assert.ok(response.ok, await response.text())
  }

  async send(name: string, parameters: object, token = 'w'.repeat(32)): Promise<Response> {
    return fetch(`${this.deployment.adminOrigin}/v1/${name}`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}` },
      body: JSON.stringify({ service: 'desk', ...parameters }),
    })
  }

  /** Asserts that the request succeeds. */
  async admin<Name extends keyof OperationResults>(
    name: Name,
    parameters: object = {},
  ): Promise<OperationResults[Name]> {
    const response = await this.send(name, parameters)
    const text = await response.text()
    assert.equal(response.status, 200, text)
    return JSON.parse(text)
  }

  async cli(...args: string[]): Promise<CliResult> {
    const { isSharded, environment } = this.deployment
    return runCli([...args, folderOf(isSharded)], environment)
  }
}

/** The databases of `desk`, for states that no request can produce quickly. */
export interface DeskDatabases {
  onEachShard(text: string): Promise<void>
  mover(): Mover
}

/** Starts the system in this process, on PostgreSQL. */
export async function startOffice(
  isSharded: boolean,
): Promise<AsyncDisposable & { readonly office: Office; readonly databases: DeskDatabases }> {
  const environment = {
    DATABASE_URL_DESK: await freshPostgresUrl(),
    DATABASE_URL_BOOKS: await freshPostgresUrl(),
    ...(isSharded ? { DATABASE_URL_DESK__B: await freshPostgresUrl() } : {}),
  }
  const system = declareOffice({ isSharded })
  const running = await serve(system, {
    environment: { ...environment, ...TOKENS, PORT: '0', HOLDFAST_ADMIN_PORT: '0' },
    onTelemetry: () => {},
    onLog: () => {},
  })
  const [service = assert.fail()] = system.services
  const world = nodeWorld(httpNetwork())
  const config = readConfig(environment, system)
  const shards = await Promise.all(
    (isSharded ? ['a', 'b'] : ['']).map(async (name) => ({
      name,
      database: openDatabase(await connectService(config, service, { shard: name }), world),
    })),
  )
  const { origin, adminOrigin = assert.fail() } = running
  return {
    office: new Office({ isSharded, origin, adminOrigin, environment }),
    databases: {
      async onEachShard(text) {
        await Promise.all(shards.map(({ database }) => database.query(text)))
      },
      mover: () => createMover({ service, world, shards }),
    },
    async [Symbol.asyncDispose]() {
      await running.drain()
      await Promise.all(shards.map(({ database }) => database.close()))
    },
  }
}
