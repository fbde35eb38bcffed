/** Helpers for tests of foreign tables. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'
import { serve, type System } from 'holdfast/services'

/** Creates `payment`, and `remote_payment`, which reaches it over a second connection. */
export function foreignTableSql(url: string): string {
  const { hostname, port, pathname, username, password } = new URL(url)
  return `
    create table payment (id text);
    create extension postgres_fdw;
    create server other foreign data wrapper postgres_fdw
      options (host '${hostname}', port '${port}', dbname '${pathname.slice(1)}');
    create user mapping for current_user server other options (user '${username}', password '${password}');
    create foreign table remote_payment (id text) server other options (table_name 'payment');`
}

/** Writes the scripts to a folder that lasts as long as the test. */
export function migrationFolder(t: TestContext, ...scripts: readonly string[]): URL {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-foreign-'))
  t.after(() => rmSync(folder, { recursive: true }))
  for (const [index, text] of scripts.entries())
    writeFileSync(join(folder, `000${index + 1}_change.sql`), text)
  return pathToFileURL(`${folder}/`)
}

/** Serves a system whose only service is `orders`, until the test ends. Returns its origin. */
export async function serveOrders(t: TestContext, shop: System, url: string): Promise<string> {
  const environment = { PORT: '0', HOLDFAST_LOG_OUTPUT: 'none', DATABASE_URL_ORDERS: url }
  const running = await serve(shop, { environment })
  t.after(() => running.drain())
  return running.origin
}

/** Sends a command to the origin that `serveOrders` returned. */
export async function post(url: string, body: object): Promise<Response> {
  const headers = { 'content-type': 'application/json' }
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
}
