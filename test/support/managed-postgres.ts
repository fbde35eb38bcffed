/**
 * A server as a hosting platform provides it: one database, one role without CREATEDB, 20 connections and required TLS.
 */
import { chmodSync, chownSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { cert, key } from './certificate.ts'
import { startPostgres } from './postgres-server.ts'

/** Runs statements on a new connection, and returns the rows of the last. */
export async function runSql(url: string, ...texts: string[]): Promise<Record<string, unknown>[]> {
  const client = new pg.Client(url)
  await client.connect()
  try {
    let rows: Record<string, unknown>[] = []
    for (const text of texts) ({ rows } = await client.query(text))
    return rows
  } finally {
    await client.end()
  }
}

/** `url` has no `sslmode`, as the URLs of many platforms do. `adminUrl` is the superuser's, for the same database. */
export async function startManagedPostgres(): Promise<
  AsyncDisposable & { readonly url: string; readonly adminUrl: string }
> {
  const server = await startPostgres()
  const [{ data_directory: folder } = {}] = await runSql(server.url, 'show data_directory')
  const { uid, gid } = statSync(String(folder))
  const access = 'host all postgres all scram-sha-256\nhostssl app app all scram-sha-256\n'
  await runSql(
    server.url,
    `create role app login password 'app' connection limit 20`,
    'create database app owner app',
    'alter system set ssl = on',
  )
  await server.restart(async () => {
    const files = { 'server.crt': cert, 'server.key': key, 'pg_hba.conf': access }
    for (const [name, text] of Object.entries(files)) {
      const path = join(String(folder), name)
      writeFileSync(path, text)
      chownSync(path, uid, gid)
      chmodSync(path, 0o600)
    }
  })
  const adminUrl = server.url.replace(/postgres$/, 'app')
  const url = adminUrl.replace('postgres:test@', 'app:app@')
  return { url, adminUrl, [Symbol.asyncDispose]: () => server.stop() }
}
