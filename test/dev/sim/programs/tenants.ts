/**
 * A program that connects as an ordinary role, and depends on the settings of its connections.
 */
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'

async function connect(config: pg.ClientConfig = {}): Promise<pg.Client> {
  const client = new pg.Client({ user: 'app', options: '-c app.tenant=a', ...config })
  await client.connect()
  return client
}

async function read(client: pg.Client, text: string): Promise<unknown[]> {
  return (await client.query({ text, rowMode: 'array' })).rows.flat()
}

/** Pauses a transaction while another connection reads, which makes the simulator replay it. */
async function interleave(begin: string): Promise<unknown> {
  const [writer, other] = [await connect(), await connect()]
  await writer.query(begin)
  const ids = await read(writer, `insert into notes (tenant) values ('a') returning id`)
  await sleep(50)
  const before = await read(other, 'select count(*)::int from notes')
  const user = await read(writer, 'select current_user')
  await writer.query('commit')
  return [...ids, ...before, ...user, ...(await read(other, 'select count(*)::int from notes'))]
}

/** Returns how an update of a locked row ends, and after how many tenths of a second. */
async function waitForLock(config: pg.ClientConfig, prepare = 'select'): Promise<unknown> {
  const [holder, waiter] = [await connect(), await connect(config)]
  await holder.query('begin')
  await holder.query('update notes set views = 1')
  await waiter.query(prepare)
  const startMs = Date.now()
  const timer = setTimeout(() => void holder.query('rollback'), 8_000)
  const outcome = await waiter.query('update notes set views = 2').then(
    () => 'updated',
    (error: pg.DatabaseError) => error.code,
  )
  const waited = Math.floor((Date.now() - startMs) / 100)
  clearTimeout(timer)
  await Promise.all([holder.end(), waiter.end()])
  return [outcome, waited]
}

const actions: Record<string, () => Promise<unknown>> = {
  policies: async () => {
    const [app, admin] = [await connect({ options: '' }), await connect({ user: 'postgres' })]
    const tenants = 'select tenant from notes order by id'
    await app.query(`begin; set local app.tenant = 'b'`)
    const inside = await read(app, tenants)
    await app.query('commit')
    const all = await read(admin, tenants)
    await app.query('set role reader')
    await app.query('discard all')
    return {
      inside,
      all,
      outside: await read(app, tenants),
      user: await read(app, 'select current_user'),
    }
  },
  'unknown-user': async () => read(await connect({ user: 'shop' }), 'select tenant from notes'),
  replay: async () => interleave('begin'),
  'replay-role': async () => interleave('begin; set local role reader'),
  'replay-snapshot': async () => interleave('begin isolation level repeatable read'),
  'advisory-lock': async () => {
    const [first, second] = [await connect(), await connect()]
    const lock = 'select pg_try_advisory_lock(1)'
    return [
      ...(await read(first, lock)),
      ...(await read(second, lock)),
      ...(await read(first, 'select pg_advisory_unlock(1)')),
    ]
  },
  timeouts: async () => [
    await waitForLock({ statement_timeout: 300 }),
    await waitForLock({ statement_timeout: 900 }, `begin; set local lock_timeout = '0.5s'`),
    await waitForLock({}, `select set_config('lock_timeout', '200ms', false)`),
    await waitForLock({ lock_timeout: 100 }, `set lock_timeout to '1min'`),
  ],
  'default-isolation': async () => {
    const options = String.raw`-c app.tenant=a -c default_transaction_isolation=repeatable\ read`
    const [reader, writer] = [await connect({ options }), await connect()]
    await reader.query('begin')
    const before = await read(reader, 'select views from notes')
    await sleep(50)
    await writer.query('update notes set views = 1')
    const after = await read(reader, 'select views from notes')
    await reader.query('commit')
    return [...before, ...after]
  },
}

createServer((_, response) => {
  void actions[process.env['ACTION'] ?? '']?.()
    .catch((error: unknown) => String(error))
    .then((body) => response.end(JSON.stringify(body)))
}).listen(80)
