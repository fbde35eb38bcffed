/**
 * Tests declared leaders and campaigns on PostgreSQL, in real time.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { type SqlExecutor, withPrepare } from 'holdfast'
import { campaign, service, system } from 'holdfast/services'
import { type Leader, leader } from 'holdfast/leaders'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { readMigrations } from '../../../src/services/host/migrations.ts'
import { Pool } from 'pg'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { startCandidate, write } from '../../support/leaders/rig.ts'
import { ledger, ledgerDatabase } from '../../support/leaders/system.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { assembleHost } from '../../../src/serve/assemble-host.ts'

async function startHost(url: string, declared: Leader<typeof ledger, SqlExecutor>) {
  const ledgerService = service(ledger, ledgerDatabase, { handlers: {}, leaders: [declared] })
  const connections = connectPostgres({ url, poolSize: 1 })
  const log: string[] = []
  const host = assembleHost({
    service: ledgerService,
    system: system('books', { services: [ledgerService] }),
    world: nodeWorld(httpNetwork()),
    connections,
    migrations: await readMigrations(ledgerService),
    resolve: () => [],
    onTelemetry: (event) => {
      if (event.type === 'lease') log.push(event.change)
      if (event.type === 'error') log.push(String(event.error))
    },
  })
  await host.start()
  const waitForLog = (pattern: RegExp): Promise<void> =>
    eventually(() => pattern.test(log.join('\n')), `the log matches ${pattern}`)
  return { connections, log, waitForLog, [Symbol.asyncDispose]: () => host.drain() }
}

async function waitForRenewal(url: string): Promise<void> {
  const read = async (): Promise<string> =>
    JSON.stringify(await queryOnce(url, 'select expires_at::text from hf.lease'))
  const before = await read()
  await eventually(async () => (await read()) !== before, 'the lease is renewed')
}

const lines = async (url: string): Promise<readonly number[]> =>
  (await queryOnce<{ n: number }>(url, 'select n from line order by place')).map(({ n }) => n)

const addLine = (tx: SqlExecutor, n: number): Promise<unknown> =>
  tx.query('insert into line (n, token) values ($1, 0)', [n])

test('a leader renews its lease while the pool of its service is exhausted', async () => {
  const url = await freshPostgresUrl('leaders')
  await using host = await startHost(
    url,
    leader('job', { ttl: '3s', every: '1h' }, () => {}),
  )
  await host.waitForLog(/acquired/)

  const only = await host.connections.acquire(30_000)
  await waitForRenewal(url).finally(() => only.release({ broken: false }))
})

test('a campaign renews its lease while its pg pool is exhausted, and after its connection breaks', async () => {
  const url = await freshPostgresUrl('leaders')
  const pool = new Pool({ connectionString: url, max: 2, application_name: 'campaign' })
  await using candidate = await startCandidate({ database: pool, ttl: '3s' })
  await candidate.term(1)

  const sessions = `from pg_stat_activity where application_name = 'campaign'`
  const [killed] = await queryOnce<{ pid: number }>(
    url,
    `select pid, pg_terminate_backend(pid) ${sessions}`,
  )
  assert.ok(killed)
  await eventually(
    async () => (await queryOnce(url, `select ${sessions} and pid <> ${killed.pid}`)).length > 0,
    'the campaign reconnects',
  )
  await waitForRenewal(url)
  const other = await pool.connect()
  const waiting = pool.connect()
  await waitForRenewal(url)

  other.release()
  ;(await waiting).release()
  await candidate.stop()
  await pool.end()
})

const start = (name: string, options: object) =>
  campaign(name, { database: 'postgres://127.0.0.1:1/none', ...options }, async () => {})

test('a campaign rejects invalid arguments', async () => {
  await assert.rejects(start('a b', {}), /a name has 1 to 100/)
  await assert.rejects(start('job', { ttl: '10ms' }), /from 1s to 10m/)
  await assert.rejects(start('job', { tll: '1s' }), /unknown option 'tll'/)
  await assert.rejects(start('job', { database: new Pool({ max: 1 }) }), /more than one connection/)
  await assert.rejects(start('job', { etcd: { endpoints: ['etcd:2379'] } }), /etcd: expected/)
  await assert.rejects(start('job', {}), { code: 'HF_DB_UNREACHABLE' })
})

test('round-commits-behind-its-fence: a failed round leaves neither rows nor a cursor, and the next process continues from the cursor', async () => {
  const url = await freshPostgresUrl('leaders')
  let failures = 1
  const countTo = (last: number): Leader<typeof ledger, SqlExecutor> =>
    leader('job', { every: '5ms', cursor: z.int() }, async ({ tx, cursor = 0 }) => {
      if (cursor === last) return undefined
      await addLine(tx, cursor + 1)
      if (cursor === 1 && failures-- > 0) throw new Error('broken')
      return cursor + 1
    })

  for (const last of [3, 5]) {
    await using _ = await startHost(url, countTo(last))
    await eventually(async () => (await lines(url)).length >= last, 'the lines are written')
  }

  assert.deepEqual(await lines(url), [1, 2, 3, 4, 5])
})

test('round-commits-once: a round does not commit if its cursor has advanced since it was read', async () => {
  const url = await freshPostgresUrl('leaders')
  await using _ = await startHost(
    url,
    leader(
      'job',
      { every: '5ms', cursor: z.int() },
      withPrepare(
        async ({ cursor, read }) => {
          await read((tx) => tx.query('select 1 from line'))
          if (cursor === 1)
            await write(url, undefined, `update hf.leader set round = round + 1, cursor = '2'`)
        },
        async ({ tx, cursor = 0 }) => {
          await addLine(tx, cursor + 1)
          return cursor + 1
        },
      ),
    ),
  )

  await eventually(async () => (await lines(url)).length >= 2, 'two lines are written')

  assert.deepEqual((await lines(url)).slice(0, 2), [1, 3])
})

test('a stored cursor that no longer fits its schema is reported and kept', async () => {
  const url = await freshPostgresUrl('leaders')
  const cursors = (): Promise<unknown[]> => queryOnce(url, 'select cursor from hf.leader')
  {
    await using _ = await startHost(
      url,
      leader('job', { every: '1h', cursor: z.int() }, () => 7),
    )
    await eventually(async () => (await cursors()).length > 0, 'a round commits')
  }

  await using host = await startHost(
    url,
    leader('job', { every: '1h', cursor: z.string() }, () => 'x'),
  )

  await host.waitForLog(/the stored cursor does not fit its schema/)
  assert.deepEqual(await cursors(), [{ cursor: 7 }])
})

test('a prepare phase that exceeds its timeout is aborted, and the lease is released', async () => {
  const url = await freshPostgresUrl('leaders')
  await using host = await startHost(
    url,
    leader(
      'job',
      { every: '1h', timeout: '50ms' },
      withPrepare(
        ({ signal }) => once(signal, 'abort'),
        () => {},
      ),
    ),
  )

  await host.waitForLog(/a prepare phase exceeded 50 ms.*\nreleased/s)
})

test('an instance whose rounds keep failing releases the lease, and a campaign on its database can take it', async () => {
  const url = await freshPostgresUrl('leaders')
  await using host = await startHost(
    url,
    leader('job', { every: '1h' }, () => assert.fail('broken')),
  )
  await host.waitForLog(/broken/)

  await using other = await startCandidate({ database: url })
  await other.term(1)

  await host.waitForLog(/released/)
  assert.equal(host.log.filter((each) => each.includes('broken')).length, 5)
})
