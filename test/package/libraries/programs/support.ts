/**
 * What the programs share. They compile to both module formats, so they use neither top-level `await` nor `import.meta`.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'

export const SETTINGS = {
  PORT: '0',
  HOLDFAST_LOG_OUTPUT: 'none',
  HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
}

/** Runs a statement on a new connection, and returns its first column. */
export async function runSql(url: string, text: string): Promise<unknown[]> {
  const client = new pg.Client(url)
  await client.connect()
  const { rows } = await client.query({ text, rowMode: 'array' }).finally(() => client.end())
  return rows.map(([first]) => first)
}

/** Creates an empty database, and returns the variables that lead Holdfast to it. */
export async function createEnvironment() {
  const server = process.env['SERVER_URL'] ?? assert.fail('SERVER_URL is not set.')
  const name = randomUUID()
  await runSql(server, `create database "${name}"`)
  return { ...SETTINGS, DATABASE_URL: new URL(name, server).href }
}

/** Repeats an assertion until it passes, for up to 30 seconds. */
export async function eventually(check: () => unknown): Promise<void> {
  const deadlineMs = performance.now() + 30_000
  for (;;) {
    try {
      await check()
      return
    } catch (error) {
      if (performance.now() > deadlineMs) throw error
      await sleep(50)
    }
  }
}

export async function post(url: string, body: string, headers: object = {}): Promise<Response> {
  return fetch(url, {
    method: 'POST',
    body,
    headers: { 'content-type': 'application/json', ...headers },
  })
}

export async function assertResponse(
  pending: Promise<Response>,
  status: number,
  text = /^/,
): Promise<void> {
  const response = await pending
  const body = await response.text()
  assert.equal(response.status, status, body)
  assert.match(body, text)
}
