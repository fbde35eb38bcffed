/**
 * Runs services on real PostgreSQL and real ports, for the tests of the serialization rule.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Call, serve, type Service, sql, system } from 'holdfast/services'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { eventually } from './eventually.ts'
import { freshPostgresUrl } from './databases.ts'

const directory = mkdtempSync(join(tmpdir(), 'holdfast-values-'))
writeFileSync(join(directory, '0001_writes.sql'), 'create table writes (id text not null);\n')
process.once('exit', () => rmSync(directory, { recursive: true, force: true }))

/** A database with one table, `writes (id text)`. */
export const database = sql({ migrations: pathToFileURL(`${directory}/`) })

/** A running system. */
export interface ValueSystem extends AsyncDisposable {
  /** Calls the services as another Holdfast program does. */
  readonly call: Call
  /** The message of each reported failure, followed by those of its causes. */
  readonly failures: readonly string[]
  /** Posts JSON to the public port. */
  post(path: string, body: unknown): Promise<Response>
  /** Posts JSON to the internal port of the first service, and returns the response body. */
  postInternal(path: string, body: unknown): Promise<string>
}

/** Starts the services, each with a new database. */
export async function startServices(...services: readonly Service[]): Promise<ValueSystem> {
  const failures: string[] = []
  const running = await serve(system('values', { services }), {
    environment: {
      PORT: '0',
      HOLDFAST_INTERNAL_HOST: '127.0.0.1',
      DATABASE_URL: await freshPostgresUrl(),
    },
    access: 'audit',
    onTelemetry: (event) => {
      if (event.type === 'error') failures.push(messagesOf(event.error))
    },
  })
  const network = httpNetwork()
  const resolve = (name: string): string =>
    running.services.find((each) => each.name === name)?.origin ?? ''
  return {
    call: createClient({ world: nodeWorld(network), resolve }),
    failures,
    post: async (path, body) => post(running.origin + path, body),
    postInternal: async (path, body) =>
      (await post(resolve(services[0]?.name ?? '') + path, body)).text(),
    [Symbol.asyncDispose]: async () => {
      await network.close()
      await running.drain()
    },
  }
}

/** Waits until the list has `count` items. */
export async function received<T>(list: readonly T[], count: number): Promise<readonly T[]> {
  await eventually(() => list.length >= count)
  return list
}

async function post(url: string, body: unknown): Promise<Response> {
  const headers = { 'content-type': 'application/json' }
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
}

function messagesOf(error: unknown): string {
  return error instanceof Error ? `${error.message}\n${messagesOf(error.cause)}` : ''
}
