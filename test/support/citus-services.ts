/** Starts services with migrations that a test has written, and sends them requests. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Call, client, type Edge, serve, type Service, system } from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { createClient } from '../../src/calls/client/client.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { z } from 'zod'

/** A principal with a tenant. */
export const Member = z.object({ id: z.string(), tenant: z.string() })

/** The API key is the tenant's name, encoded as in a URL. */
export const byTenantKey = apiKey({
  header: 'x-api-key',
  toPrincipal: ({ credential }) => ({ id: 'user', tenant: decodeURIComponent(credential) }),
})

/** Writes each text to a migration file in a temporary folder. */
export function writeMigrations(...texts: readonly string[]): URL {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-migrations-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  for (const [index, text] of texts.entries())
    writeFileSync(join(folder, `000${index + 1}_tables.sql`), text)
  return pathToFileURL(`${folder}/`)
}

/** A response. `body` is its parsed JSON. */
export interface Answer {
  readonly status: number
  readonly body: unknown
  /** The `code` and `effect` of an error, as in `HF_DB_TIMEOUT none`. */
  readonly error: string | undefined
}

/** A running service. */
export interface Started extends AsyncDisposable {
  /** Calls the internal port, over one of the edges in `uses`. */
  readonly call: Call
  post(path: string, body?: object, tenant?: string): Promise<Answer>
}

/** Serves a service on the database at `url`. */
export async function start(
  service: Service,
  url: string,
  { environment = {}, uses }: { environment?: Record<string, string>; uses?: readonly Edge[] } = {},
): Promise<Started> {
  const clients = uses === undefined ? [] : [client('test', { uses })]
  const running = await serve(system('shop', { services: [service], clients }), {
    environment: {
      PORT: '0',
      ...(process.env['TEST_LOGS'] ? {} : { HOLDFAST_LOG_OUTPUT: 'none' }),
      DATABASE_URL: url,
      ...environment,
    },
  })
  const resolve = (): string => running.services[0]?.origin ?? ''
  return {
    call: createClient({ world: nodeWorld(httpNetwork()), name: 'test', resolve }),
    async post(path, input = {}, tenant = 'acme') {
      const response = await fetch(`${running.origin}${path}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'x-api-key': encodeURIComponent(tenant) },
        body: JSON.stringify(input),
      })
      const text = await response.text()
      const body: unknown = text === '' ? undefined : JSON.parse(text)
      const { code, effect } = Object(body)
      return { status: response.status, body, error: response.ok ? undefined : `${code} ${effect}` }
    },
    [Symbol.asyncDispose]: () => running.drain(),
  }
}
