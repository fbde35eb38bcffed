/**
 * Tests that roles, timeouts, uploads and signals work in a program as they do in production, and
 * that a program cannot reach the host.
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import type { Program } from 'holdfast-dev/sim'
import { ask, runOnce } from '../../support/sim-program.ts'

const folder = fs.mkdtempSync(join(tmpdir(), 'holdfast-'))
after(() => fs.rmSync(folder, { recursive: true }))

const tenants = (action: string): Program => ({
  entry: new URL('programs/tenants.ts', import.meta.url),
  schema: new URL('programs/tenants.sql', import.meta.url),
  env: { ACTION: action },
})

const hostAccess = (action: string, target = ''): Program => ({
  entry: new URL('programs/host-access.ts', import.meta.url),
  env: { ACTION: action, TARGET: target },
})

async function describeViolations(program: Program): Promise<string> {
  return (await runOnce(program)).violations.map(({ detail }) => detail).join()
}

test('roles-limit-privileges: row-level security applies to the role that a program connects as', async () => {
  const expected = { inside: ['b'], all: ['a', 'b'], outside: [], user: ['app'] }

  assert.deepEqual(await ask(tenants('policies')), expected)
})

test('a user without a role is reported if the database has row-level security', async () => {
  assert.match(await describeViolations(tenants('unknown-user')), /connected as 'shop'/)
})

test('simulator-statements-ignore-roles: the transactions and locks of an ordinary role are interleaved with others', async () => {
  assert.deepEqual(await ask(tenants('replay')), [3, 1, 'app', 2])
  assert.deepEqual(await ask(tenants('replay-role')), [3, 1, 'reader', 2])
  assert.deepEqual(await ask(tenants('replay-snapshot')), [3, 1, 'app', 2])
  assert.deepEqual(await ask(tenants('advisory-lock')), [true, false, true])
})

test('statement_timeout and lock_timeout end a lock wait', async () => {
  assert.deepEqual(await ask(tenants('timeouts')), [
    ['57014', 3],
    ['55P03', 5],
    ['55P03', 2],
    ['updated', 80],
  ])
})

test('a transaction has the default isolation level of its connection', async () => {
  assert.deepEqual(await ask(tenants('default-isolation')), [0, 0])
})

test('host-files-are-never-changed: a program cannot change the mode or the times of a file of the host', async () => {
  const path = join(folder, 'attributes')
  fs.writeFileSync(path, '')
  const before = fs.statSync(path)

  assert.equal(await ask(hostAccess('attributes', path)), 0o400)
  const { mode, mtimeMs } = fs.statSync(path)
  assert.deepEqual([mode, mtimeMs], [before.mode, before.mtimeMs])
})

test('a child process is reported before it starts', async () => {
  const path = join(folder, 'touched')

  assert.match(await describeViolations(hostAccess('execFile', path)), /started a real process/)
  assert.equal(fs.existsSync(path), false)
})

test('DNS queries and UDP sockets are reported', async () => {
  assert.match(await describeViolations(hostAccess('dns')), /made a DNS query.*host-access/)
  assert.match(await describeViolations(hostAccess('udp')), /used a UDP socket.*host-access/)
})

test('a program receives its own signal, and cannot signal a process of the host', async () => {
  const program = hostAccess('signals', String(process.ppid))

  assert.deepEqual(await ask(program), ['SIGTERM', 'Error: kill ESRCH'])
})

test('file-metadata-is-deterministic: a multipart upload to a temporary file is the same in every run', async () => {
  assert.deepEqual(await ask(hostAccess('upload')), ['a\r\nb', 'a"b.txt', 'text'])
})

test('temporary files, log streams and blobs are on the private disk, with simulated times', async () => {
  const today = '2026-01-05'

  assert.deepEqual(await ask(hostAccess('temporary', folder)), ['line', today, today, today])
})

test('a stream of server-sent events that stays open is reported', async () => {
  assert.match(await describeViolations(hostAccess('events')), /server-sent events/)
})
