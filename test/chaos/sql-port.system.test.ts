/**
 * Tests the SQL port of `holdfast dev` with psql and `pg`, while a service uses the same database.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect as connectSocket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import pg from 'pg'
import { collectDatabases } from '../../packages/dev/src/cli/db/access.ts'
import type { Borrow } from '../../packages/dev/src/cli/db/client-session.ts'
import { openSqlPort } from '../../packages/dev/src/cli/db/sql-port.ts'
import { Writer } from '../../packages/dev/src/wire/index.ts'
import { nodeTimers } from '../../src/core/base/world/node.ts'
import { connectPglite } from '../../src/core/db/pglite/pglite.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { eventually } from '../support/eventually.ts'
import { selectSimulatorPrograms } from '../support/postgres-server.ts'

const WAIT_MS = 120_000

test('the SQL port', { timeout: 240_000 }, async (t) => {
  // This also puts psql on the path.
  selectSimulatorPrograms()
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-sql-port-'))
  const databases = collectDatabases(directory)
  const pool = await connectPglite({
    directory: join(directory, 'db', 'notes'),
  })
  const timers = new Set<() => void>()
  const reports: string[] = []
  let onExchange: ((bytes: Uint8Array) => unknown) | undefined
  const borrow: Borrow = async (waitMsMax) => {
    const session = (await databases.get('notes')?.(waitMsMax)) ?? assert.fail()
    const exchange = (bytes: Uint8Array): Promise<Uint8Array> => {
      onExchange?.(bytes)
      return session.exchange(bytes)
    }
    return { ...session, exchange }
  }
  const server = await openSqlPort({
    preferredPort: 0,
    password: 'right',
    databases: new Map([['notes', borrow]]),
    timers: {
      after(_, run) {
        timers.add(run)
        return () => void timers.delete(run)
      },
    },
    onLongTransaction: (name) => reports.push(name),
  })
  t.after(async () => {
    await server.close()
    await pool.close()
    await rm(directory, { recursive: true })
  })
  const url = `postgres://notes:right@127.0.0.1:${server.port}/postgres`
  const psql = (script: string, target = url): Promise<string> =>
    new Promise((resolve) => {
      execFile('psql', ['-XAtq', target], (_, out, errors) => resolve(out + errors))
        .stdin?.on('error', () => undefined)
        .end(script)
    })
  async function connect(): Promise<pg.Client> {
    const client = new pg.Client(url).on('error', () => undefined)
    await client.connect()
    return client
  }
  async function asService(text: string): Promise<unknown> {
    const connection = await pool.acquire(WAIT_MS)
    const result = await connection.query(text).finally(() => connection.release({ broken: false }))
    return result.rows
  }
  const assertOnlyKept = async (): Promise<void> =>
    assert.deepEqual(await asService('table notes'), [{ text: 'kept' }])
  await asService(`create table notes as select 'kept' as text`)

  await t.test('it needs the password, and listens on one address', async () => {
    assert.match(await psql('', url.replace('right', 'wrong')), /password is wrong/)
    assert.match(await psql('', url.replace('notes', 'other')), /must be one of: notes/)
    await assert.rejects(once(connectSocket(server.port, '127.0.0.2'), 'connect'))
    assert.match(await psql('\\dt\n\\d notes'), /public\|notes\|table.*\ntext\|text/)
  })

  await t.test('it applies the settings in the startup parameter `options`', async () => {
    const options = encodeURIComponent('-c TimeZone=Asia/Tokyo -c search_path=a,\\ b')
    const output = await psql('show timezone; show search_path', `${url}?options=${options}`)

    assert.equal(output, 'Asia/Tokyo\na, b\n')
  })

  await t.test("a client waits for the service's transaction", async () => {
    const client = await connect()
    const connection = await pool.acquire(WAIT_MS)
    await connection.script(`begin; insert into notes values ('uncommitted')`)
    const commit = client.query('commit')
    await eventually(() => pool.usage?.().waiting !== 0)
    await connection.script('rollback')
    connection.release({ broken: false })
    await commit

    await assertOnlyKept()
  })

  await t.test('a client and the service each keep their own session state', async () => {
    const show = `select session_user, current_user, current_setting('TimeZone') as zone,
      coalesce(current_setting('app.tenant', true), '') as tenant, current_setting('transaction_read_only')`
    await asService(`set timezone = 'Europe/Oslo'`)
    const before = await asService(show)
    const output = await psql(`
      create role guest; create temp table notes (other int);
      set timezone = 'Asia/Tokyo'; set app.tenant = 'acme'; set default_transaction_read_only = on;
      set search_path = ''; set session authorization guest; ${show};`)

    assert.match(
      output,
      /^guest\|guest\|Asia.Tokyo\|acme\|on\n.*WARNING.*temporary tables[^\n]*\n$/,
    )
    assert.deepEqual(await asService(show), before)
    await assertOnlyKept()
  })

  await t.test("without a service, clients receive each other's notifications", async () => {
    await using stack = new AsyncDisposableStack()
    const options = { preferredPort: 0, password: 'right', timers: nodeTimers }
    const own = await openSqlPort({ ...options, databases: new Map([['notes', borrow]]) })
    stack.defer(() => own.close())
    const ownUrl = url.replace(`:${server.port}/`, `:${own.port}/`)
    const listening = connectPostgres({
      url: ownUrl,
      listen: { url: ownUrl, onError: assert.ifError },
    })
    stack.defer(() => listening.close())
    const payloads: string[] = []
    listening.listen?.('news', (payload) => payloads.push(payload))
    await eventually(() => payloads.length > 0)

    const output = await psql(
      `begin; notify news, 'lost'; rollback; notify other; select from pg_notify('news', 'kept');`,
      ownUrl,
    )

    await eventually(() => payloads.length > 1)
    assert.deepEqual(payloads, ['', 'kept'])
    assert.doesNotMatch(output, /notification|WARNING/)
  })

  await t.test('two clients can prepare statements of the same name', async () => {
    const clients = [await connect(), await connect()]
    for (const value of [10, 20]) {
      for (const [index, client] of clients.entries()) {
        const statement = { name: 's', text: `select $1::int + ${index} as sum` }
        await assert.rejects(client.query({ ...statement, values: ['x'] }), { code: '22P02' })
        const { rows } = await client.query({ ...statement, values: [value] })
        assert.deepEqual(rows, [{ sum: value + index }])
      }
    }
  })

  await t.test('COPY works only toward the client', async () => {
    const output = await psql('copy notes from stdin;\nlost\n\\.\ncopy notes to stdout;')

    assert.match(output, /^kept\n.*Use INSERT/)
  })

  await t.test('a disconnect rolls back a transaction, and a batch without Sync', async () => {
    await psql('begin; delete from notes;')
    await psql('begin; delete from notes; wrong;')
    const { stream } = (await connect()).connection
    const writer = new Writer()
    writer.parse('', 'delete from notes')
    writer.bind('', [])
    writer.execute()
    stream.removeAllListeners('data').write(writer.take())
    for await (const chunk of stream) if (String(chunk).includes('DELETE 1')) break

    await assertOnlyKept()
  })

  await t.test('an abandoned transaction is reported and rolled back', async () => {
    const client = await connect()
    await client.query('begin; delete from notes')
    const failed = once(client, 'error')
    for (const run of timers) run()

    assert.match(String(await failed), /after 30 seconds/)
    assert.deepEqual(reports, ['notes'])
    await assertOnlyKept()
  })

  await t.test('Ctrl-C in psql stops an endless statement', async () => {
    const endless = 'do $$ begin loop end loop; end $$'
    const started = Promise.withResolvers<void>()
    onExchange = (bytes) => Buffer.from(bytes).includes(endless) && started.resolve()
    const child = execFile('psql', ['-X', '-c', `delete from notes; ${endless}`, url])
    await started.promise
    child.kill('SIGINT')
    await once(child, 'close')

    await assertOnlyKept()
  })
})
