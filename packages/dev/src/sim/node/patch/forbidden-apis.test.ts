import assert from 'node:assert/strict'
import dgram from 'node:dgram'
import dns from 'node:dns'
import dnsPromises, { resolve4 } from 'node:dns/promises'
import { once } from 'node:events'
import fs from 'node:fs'
import inspector from 'node:inspector'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import sqlite, { DatabaseSync } from 'node:sqlite'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { smallWorld } from '../../../../../../test/support/small-world.ts'

/** A path that cannot be written, in case a write is not blocked. */
const UNWRITABLE_PATH = '/nowhere/file'

/**
 * Runs `attempt` in a simulated process and returns the violations, without their source locations.
 */
async function collectViolations(attempt: () => unknown): Promise<readonly string[]> {
  const world = smallWorld({ a: () => void attempt() })
  await world.run(10)
  return world.violations.map((each) => each.replace(/ at \S+$/, ''))
}

test('synchronous file writes are rejected, because files survive a crash', async () => {
  const attempts = [
    () => fs.openSync(UNWRITABLE_PATH, 'w'),
    () => fs.openSync(UNWRITABLE_PATH, fs.constants.O_RDWR),
    () => fs.cpSync(UNWRITABLE_PATH, `${UNWRITABLE_PATH}-2`),
  ]

  for (const attempt of attempts) {
    assert.deepEqual(await collectViolations(attempt), ['unsimulated-io a#1: wrote a real file'])
  }
})

test('a database in a file is rejected before the file is created', async () => {
  const violations = await collectViolations(() => new sqlite.DatabaseSync(UNWRITABLE_PATH))

  assert.match(violations.join(), /used a database in a real file/)
})

test('a file is not opened asynchronously, because the crash would leave its handle open', async () => {
  const violations = await collectViolations(async () => fs.promises.open(import.meta.filename))

  assert.match(violations.join(), /^unsimulated-io a#1: opened a real file/)
})

test('a file-backed database is rejected, because it survives a crash', async () => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'holdfast-'))

  try {
    const database = new DatabaseSync(join(folder, 'app.db'))
    const violations = await collectViolations(() => database.exec('create table a (b)'))
    database.close()
    assert.match(violations.join(), /^unsimulated-io a#1: used a database in a real file/)
  } finally {
    fs.rmSync(folder, { recursive: true })
  }
})

test('reading a file and using an in-memory database are allowed', async () => {
  assert.deepEqual(
    await collectViolations(() => fs.closeSync(fs.openSync(import.meta.filename, 'r'))),
    [],
  )
  assert.deepEqual(await collectViolations(() => new DatabaseSync(':memory:').exec('select 1')), [])
})

/** A name that the resolver rejects without sending anything, in case a query is not blocked. */
const INVALID_NAME = 'a..b'
const LOOPBACK = '127.0.0.1'

const noop = (): void => {}

test('DNS queries are rejected in every form of the API', async () => {
  const [resolver, promiseResolver] = [new dns.Resolver(), new dnsPromises.Resolver()]
  const attempts = [
    () => dns.resolve(INVALID_NAME, noop),
    () => dns.resolveSrv(INVALID_NAME, noop),
    () => dns.reverse(INVALID_NAME, noop),
    () => dns.lookupService(LOOPBACK, 80, noop),
    () => resolver.resolveTxt(INVALID_NAME, noop),
    () => resolve4(INVALID_NAME),
    () => dnsPromises.lookupService(LOOPBACK, 80),
    () => promiseResolver.resolveMx(INVALID_NAME),
  ]

  for (const attempt of attempts) {
    const violations = await collectViolations(attempt)
    assert.match(violations.join(), /^unsimulated-io a#1: made a DNS query/, String(attempt))
  }
})

test('UDP is rejected before anything is sent, even on a socket that is already open', async () => {
  await using bound = dgram.createSocket('udp4').bind(0, LOOPBACK)
  await once(bound, 'listening')
  await using unbound = dgram.createSocket('udp4')
  const { port } = bound.address()
  const received = once(bound, 'message')
  const attempts = [
    () => dgram.createSocket('udp4'),
    () => unbound.bind(0, LOOPBACK),
    () => bound.send('simulated', port, LOOPBACK),
    () => bound.connect(port, LOOPBACK),
  ]

  for (const attempt of attempts) {
    const violations = await collectViolations(attempt)
    assert.match(violations.join(), /^unsimulated-io a#1: used a UDP socket/, String(attempt))
  }
  bound.send('real', port, LOOPBACK)
  assert.equal(String((await received)[0]), 'real')
})

test('a connection that was opened outside the simulation cannot be written to', async (t) => {
  const received = Promise.withResolvers<string>()
  const server = net.createServer((peer) => received.resolve(text(peer))).listen(0, LOOPBACK)
  t.after(() => server.close())
  await once(server, 'listening')
  // A server that listens on a port has an address with one.
  const socket = net.connect((server.address() as net.AddressInfo).port, LOOPBACK)
  t.after(() => socket.destroy())
  await once(socket, 'connect')

  for (const attempt of [() => socket.write('simulated'), () => socket.end('simulated')]) {
    const violations = await collectViolations(attempt)
    assert.match(violations.join(), /^unsimulated-io a#1: used a real connection/, String(attempt))
  }
  socket.end('real')
  assert.equal(await received.promise, 'real')
})

test('a process can neither open the debugger port nor replace the host process', async (t) => {
  t.after(() => inspector.close())

  assert.match((await collectViolations(() => inspector.open(0))).join(), /port for a debugger/)
  // Without the patch, this argument throws instead of ending the test process.
  const violations = await collectViolations(() => process.execve?.(UNWRITABLE_PATH, ['\0']))
  assert.match(violations.join(), /started a real process/)
})
