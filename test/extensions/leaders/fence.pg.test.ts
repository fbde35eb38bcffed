/**
 * Tests `fence` and `acceptToken` on PostgreSQL, where transactions can overlap.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { drizzle } from 'drizzle-orm/node-postgres'
import { acceptToken, type LeaderLease } from 'holdfast/leaders'
import { fence } from 'holdfast/services'
import { Kysely, PostgresDialect } from 'kysely'
import { Pool } from 'pg'
import postgresJs from 'postgres'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { postgresServers, requireServer } from '../../../tools/test/servers.ts'
import { freshPostgresUrl, postgres } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { expire, grant } from '../../support/leaders/grant.ts'
import { connect, startCandidate, write } from '../../support/leaders/rig.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { autocommit } from '../../support/holdfast.ts'
import { open, script } from '../../support/migrating.ts'

const LOST = { code: 'HF_LEASE_LOST' }

async function isBlocked(url: string): Promise<boolean> {
  const text = `select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  return (await queryOnce(url, text)).length > 0
}

const LIBRARIES: Readonly<Record<string, (url: string, lease: LeaderLease) => Promise<void>>> = {
  pg: (url, lease) => write(url, lease, 'select 1'),
  async Kysely(url, lease) {
    const pool = new Pool({ connectionString: url })
    await using db = new Kysely({ dialect: new PostgresDialect({ pool }) })
    await db.transaction().execute((trx) => fence(trx, lease))
  },
  async Drizzle(url, lease) {
    await using client = await connect(url)
    await drizzle(client).transaction((tx) => fence(tx, lease))
  },
  async 'postgres.js'(url, lease) {
    const sql = postgresJs(url)
    try {
      await sql.begin((tx) => fence(tx, lease))
    } finally {
      await sql.end()
    }
  },
}

for (const [library, run] of Object.entries(LIBRARIES)) {
  test(`${library}: the fence passes the holder and rejects an expired or replaced one`, async () => {
    const url = await freshPostgresUrl('leaders')
    const old = await grant(url, 'a')
    await run(url, old)

    await expire(url)
    await assert.rejects(run(url, old), LOST)
    await run(url, await grant(url, 'b'))
    await assert.rejects(run(url, old), LOST)
  })
}

test('stale-token-aborts-the-transaction: a transaction cannot commit after a failed fence, even if the client ignores the error', async () => {
  const url = await freshPostgresUrl('leaders')
  const lease = await grant(url, 'a')
  await using client = await connect(url)

  await client.query('begin; create table written ()')
  await assert.rejects(fence(client, { ...lease, token: lease.token - 1n }), LOST)
  const { command } = await client.query('commit')

  assert.equal(command, 'ROLLBACK')
})

test('the fence rejects another holder that has the same token', async () => {
  const url = await freshPostgresUrl('leaders')
  const lease = await grant(url, 'a')

  await assert.rejects(write(url, { ...lease, holder: 'b' }, 'select 1'), LOST)
})

test('the fence fails on a connection without a transaction', async () => {
  const url = await freshPostgresUrl('leaders')
  const lease = await grant(url, 'a')
  await using client = await connect(url)

  await assert.rejects(fence(client, lease), { code: 'HF_DB_OUTSIDE_TRANSACTION' })
})

test('fenced-tokens-never-decrease: a takeover waits for an open fenced transaction', async () => {
  const url = await freshPostgresUrl('leaders')
  const lease = await grant(url, 'a')
  await using client = await connect(url)
  await client.query('begin')
  await fence(client, lease)
  await expire(url)

  let hasTakenOver = false
  const takeover = grant(url, 'b').then(() => (hasTakenOver = true))
  await eventually(async () => hasTakenOver || isBlocked(url), 'the takeover waits or ends')

  assert.equal(hasTakenOver, false)
  await client.query('commit')
  await takeover
})

for (const [state, statement] of [
  ['is silent', 'select 1'],
  ['has sent a statement that does not end', 'select pg_sleep(600)'],
] as const) {
  test(`takeover-delay-is-bounded: a takeover completes if the client of a fenced transaction ${state}`, async () => {
    const url = await freshPostgresUrl('leaders')
    const lease = await grant(url, 'a')
    await using client = await connect(url)
    await client.query('begin')
    await fence(client, { ...lease, ttlMs: 2_000 })
    const sent = client.query(statement).catch(() => undefined)
    await expire(url)

    await using next = await startCandidate({ database: url })

    assert.ok((await next.term(1)).token > lease.token)
    await sent
    const ended = await client.query('commit').catch(() => undefined)
    assert.notEqual(ended?.command, 'COMMIT')
  })
}

test('the fence keeps shorter timeouts, and its own end with the transaction', async () => {
  const url = await freshPostgresUrl('leaders')
  const lease = await grant(url, 'a')
  await using client = await connect(url)
  const read = async (): Promise<unknown> => {
    const text = `select current_setting('statement_timeout') as statement,
      current_setting('idle_in_transaction_session_timeout') as idle`
    return (await client.query(text)).rows[0]
  }
  await client.query('set statement_timeout = 20500')

  await client.query('begin')
  await fence(client, lease)
  assert.deepEqual(await read(), { statement: '20500ms', idle: '1min' })
  await client.query('commit')
  assert.deepEqual(await read(), { statement: '20500ms', idle: '0' })
})

test('new-epoch-revokes-leases, new-epoch-has-higher-tokens: after a restore from a dump, tokens exceed those that the dump does not know', async () => {
  const [url, restoredUrl] = [await freshPostgresUrl('leaders'), await freshPostgresUrl()]
  const bin = dirname(requireServer(...postgresServers()))
  const dumped = await grant(url, 'a')
  const { stdout: dump } = await promisify(execFile)(join(bin, 'pg_dump'), [url])
  await expire(url)
  // The original has also failed over twice since the dump.
  await write(url, undefined, 'update hf.lease set token = token + (2::bigint << 32)')
  const latest = await grant(url, 'b')
  const restoring = promisify(execFile)(join(bin, 'psql'), ['-v', 'ON_ERROR_STOP=1', restoredUrl])
  restoring.child.stdin?.end(dump)
  await restoring

  await using next = await startCandidate({ database: restoredUrl })

  assert.ok((await next.term(1)).token > latest.token)
  assert.equal(next.errors.filter((each) => Object(each).code === 'HF_DB_RESTORED').length, 1)
  await assert.rejects(write(restoredUrl, dumped, 'select 1'), LOST)
})

test('a running process detects a restore from a snapshot by its lower token', async () => {
  const url = await freshPostgresUrl('leaders')
  await using candidate = await startCandidate({ database: url })
  const before = await candidate.term(1)

  await write(url, undefined, `update hf.lease set token = token - 1, holder = 'earlier'`)

  await eventually(
    async () => (await candidate.term(2)).token > before.token,
    'a higher token is issued',
  )
  assert.ok(candidate.errors.some((each) => Object(each).code === 'HF_DB_RESTORED'))
  assert.equal(
    new Set(candidate.terms.map(({ lease }) => lease.token)).size,
    candidate.terms.length,
  )
})

test('acceptToken rejects lower tokens, and a higher one waits for open transactions', async () => {
  const url = await freshPostgresUrl('leaders')
  await grant(url, 'a')
  await using first = await connect(url)
  await using second = await connect(url)
  const accept = (token: string, name = 'job'): Promise<void> =>
    acceptToken(autocommit(second), { name, token })
  await accept('9')
  await first.query('begin')
  await acceptToken(first, { name: 'job', token: 9n })

  await accept('9')
  const higher = accept('10')
  await eventually(() => isBlocked(url), 'the higher token waits')
  await first.query('commit')
  await higher

  await assert.rejects(accept('9'), LOST)
  await accept('9', 'other')
  await assert.rejects(accept('9223372036854775808'), { code: 'HF_INPUT_INVALID' })
  await assert.rejects(accept('1e3'), { code: 'HF_INPUT_INVALID' })
})

test('acceptToken works under a role without access to the hf schema, and keeps that role', async () => {
  const url = await freshPostgresUrl('leaders')
  await grant(url, 'a')
  await using client = await connect(url)
  const name = "ü's $$ job"
  await client.query('begin')
  await client.query('set local role pg_monitor')

  await acceptToken(client, { name, token: '9' })

  assert.deepEqual((await client.query('select current_user::text as role')).rows, [
    { role: 'pg_monitor' },
  ])
  await assert.rejects(acceptToken(client, { name, token: '8' }), LOST)
})

test('concurrent transactions accept the same first token', async () => {
  await using database = open(await postgres.fresh())
  await migrate(database, [])
  // A slow index is written first, so each transaction looks for a conflict before the other has an index entry.
  await script(
    database,
    `create function slow(name text) returns text immutable language sql as 'select name from pg_sleep(0.3)';
     create index on hf.accepted_token (slow(name));
     alter table hf.accepted_token drop constraint accepted_token_fence;
     create unique index accepted_token_fence on hf.accepted_token (name, token);
     alter table hf.accepted_token drop constraint accepted_token_pkey, add primary key (name)`,
  )
  const accept = () => database.query(`select hf.accept_token('pricing', 1)`)

  await assert.doesNotReject(Promise.all([accept(), accept()]))
})
