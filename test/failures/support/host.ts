/**
 * Hosts the payments service, as in production, on a real PostgreSQL database that a test can
 * switch between read-only and writable.
 */
import type { ServiceHost } from '../../../src/services/host/host.ts'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import type { ConnectionPool } from '../../../src/core/db/connection.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import type { World } from '../../../src/core/base/world/world.ts'
import { postgres } from '../../support/databases.ts'
import { ManualNetwork } from '../../support/manual-world.ts'
import { paymentsService, paymentsSystem, paymentsTables } from '../../support/payments.ts'

/** A running host that a test controls. */
export interface TestHost {
  send(method: string, path: string, body?: unknown): Promise<JsonResponse>
  /** Makes the database reject or accept writes. */
  setMode(mode: 'read only' | 'writable'): Promise<void>
  /** Returns the result of a health check that only reads. */
  probeByReading(): Promise<boolean>
  /** Returns the number of charges in the database. */
  countCharges(): Promise<number>
  /** Advances the host's monotonic clock. */
  advanceClock(ms: number): void
  close(): Promise<void>
}

/** A response with its body parsed. */
export interface JsonResponse {
  readonly status: number
  readonly json: Readonly<Record<string, unknown>>
}

/** Starts the host on a new database. */
export async function openHost(): Promise<TestHost> {
  const connections = await postgres.fresh('core')
  const service = paymentsService()
  let elapsedMs = 0
  // The database runs in real time. The host's clock is frozen so that it does not shed load on a
  // slow machine.
  const world: World = {
    clock: { monotonicMs: () => elapsedMs, wallMs: () => nodeClock.wallMs() },
    timers: nodeTimers,
    random: nodeRandom,
    network: new ManualNetwork(),
  }
  const host = assembleHost({
    service,
    system: paymentsSystem(service),
    world,
    connections,
    migrations: [{ number: 1, name: 'tables', sql: paymentsTables }],
    resolve: (target) => `http://${target}:1`,
    access: 'audit',
    onTelemetry: () => undefined,
  })
  await host.start()
  return {
    send: async (method, path, body) => send(host, { method, path, body }),
    setMode: async (mode) => setMode(connections, mode),
    probeByReading: async () => (await queryRow(connections, 'select true as up'))['up'] === true,
    countCharges: async () =>
      Number((await queryRow(connections, 'select count(*) as n from charge'))['n']),
    advanceClock: (ms) => {
      elapsedMs += ms
    },
    close: async () => host.drain(),
  }
}

/** Imitates a failover: terminates open connections and applies the mode to new ones. */
async function setMode(connections: ConnectionPool, mode: 'read only' | 'writable'): Promise<void> {
  const value = mode === 'read only' ? 'on' : 'off'
  const { name } = await queryRow(connections, 'select current_database() as name')
  await queryRow(connections, 'set default_transaction_read_only = off')
  await queryRow(
    connections,
    `alter database ${String(name)} set default_transaction_read_only = ${value}`,
  )
  await queryRow(
    connections,
    `select count(pg_terminate_backend(pid)) from pg_stat_activity
     where datname = current_database() and pid <> pg_backend_pid()`,
  )
  await queryRow(connections, `set default_transaction_read_only = ${value}`)
}

async function queryRow(
  connections: ConnectionPool,
  text: string,
): Promise<Record<string, unknown>> {
  const connection = await connections.acquire(1_000)
  const { rows } = await connection.query(text)
  connection.release({ broken: false })
  return rows[0] ?? {}
}

async function send(
  host: ServiceHost,
  {
    method,
    path,
    body,
  }: { readonly method: string; readonly path: string; readonly body: unknown },
): Promise<JsonResponse> {
  const bytes = new TextEncoder().encode(body === undefined ? '' : JSON.stringify(body))
  const response = await host.handle({
    method,
    path,
    headers: { 'content-type': 'application/json' },
    readBody: async () => bytes,
    signal: new AbortController().signal,
  })
  const json: unknown = JSON.parse(new TextDecoder().decode(response.body))
  return { status: response.status, json: Object.fromEntries(Object.entries(json ?? {})) }
}
