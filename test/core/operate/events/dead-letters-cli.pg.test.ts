/**
 * Tests the `holdfast dead-letters` command: it shows why events failed, changes nothing without
 * `--yes`, and records each decision. The tests run the real CLI against PostgreSQL, with five
 * events of the market example.
 */
import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir, userInfo } from 'node:os'
import { join } from 'node:path'
import { after, beforeEach, describe, test } from 'node:test'
import { readMigrations } from '../../../../src/services/host/migrations.ts'
import type { Database } from '../../../../src/core/db/database.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../../src/core/base/world/node.ts'
import { connectPglite } from '../../../../src/core/db/pglite/pglite.ts'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { userName } from '../../../../src/cli/operations/author.ts'
import { market } from '../../../../examples/market/system.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { runCli } from '../../../support/command-line.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const databases = new Map<string, Database>()
const environment: Record<string, string> = { HOLDFAST_SHARDS_CART: 'a' }
for (const service of market.services) {
  const url = await freshPostgresUrl()
  const database = openDatabase(connectPostgres({ url }), world)
  await migrate(database, await readMigrations(service))
  environment[`DATABASE_URL_${service.name.toUpperCase()}`] = url
  databases.set(service.name, database)
}
after(() => Promise.all([...databases.values()].map((each) => each.close())))

const EDGE = market.eventEdges.find(({ target }) => target === 'ledger')?.name ?? ''

function orders(): Database {
  const found = databases.get('orders')
  assert.ok(found !== undefined)
  return found
}

const holdfast = (...args: readonly string[]): ReturnType<typeof runCli> =>
  runCli(['dead-letters', ...args, 'examples/market'], environment)

const handlerError = (trace: string): string =>
  `HF_HANDLER_FAILED: RangeError; see the server log for details, under trace ${trace}`

/**
 * Inserts three dead letters with one cause, one with another cause, and a healthy event that the
 * first one blocks.
 */
const INSERT_DEAD_LETTERS = `insert into hf.waiting_event (name, tenant, id, event_id, ordering_key, payload, headers, status, failures, error,
    error_code, error_pattern)
  select $1, '', hf.inbox_id($1, 'id-' || n), 'id-' || n, key, jsonb_build_object('n', n), '{"event":"orders.paid"}',
    case when error is null then 'blocked' when n = 2 then 'failed' else 'parked' end, 12, error,
    split_part(error, ':', 1), hf.error_pattern(error)
  from (values (1, 'a', '${handlerError('4bf92f3577b34da6a3ce929d0e0e4736')}'),
    (2, 'b', '${handlerError('ebdeabbc314671e6e646d2dcab9b3962')}'),
    (3, 'b', '${handlerError('0e05aed14062d23abae1f3b907508fe7')}'),
    (4, 'c', 'HF_EVENT_INVALID: orders.paid: no total'), (5, 'a', null)) as died(n, key, error)`

async function remainingRows(): Promise<readonly string[]> {
  const { rows } = await orders().query<{ line: string }>(
    `select event_id || ' ' || coalesce(error, 'well') as line from hf.waiting_event order by event_id`,
  )
  return rows.map(({ line }) => line)
}

test('if another process holds an embedded database, the error names it and says how to proceed', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-dead-'))
  const [first] = market.services
  assert.ok(first)
  const held = await connectPglite({
    directory: join(folder, 'db', first.name),
  })

  try {
    const { code, errors } = await runCli(['dead-letters', 'list', 'examples/market'], {
      HOLDFAST_DIR: folder,
    })

    assert.notEqual(code, 0)
    assert.match(errors, new RegExp(`${first.name}: process ${process.pid} holds`))
    assert.match(
      errors,
      /`holdfast dev` is running, start it again without --no-console.* stop the process/,
    )
  } finally {
    await held.close()
    await rm(folder, { recursive: true })
  }
})

test('if no service has ever run, nothing is created and the error names the settings to check', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-dead-'))
  const unmigrated = { DATABASE_URL_ORDERS: await freshPostgresUrl(), HOLDFAST_SERVICES: 'orders' }

  for (const variables of [{ HOLDFAST_DIR: folder }, { HOLDFAST_DIR: folder, ...unmigrated }]) {
    const { code, errors } = await runCli(['dead-letters', 'list', 'examples/market'], variables)

    assert.notEqual(code, 0)
    assert.match(errors, /HF_CONFIG_INVALID.*has never run with/s)
    assert.match(errors, /HOLDFAST_DIR, DATABASE_URL/)
  }
  assert.deepEqual(await readdir(folder), [])
  await rm(folder, { recursive: true })
})

test('if only one service is selected, only its database is opened', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-dead-'))
  const { DATABASE_URL_ORDERS = '' } = environment
  const only = { DATABASE_URL_ORDERS, HOLDFAST_SERVICES: 'orders', HOLDFAST_DIR: folder }

  const { out, errors } = await runCli(['dead-letters', 'list', 'examples/market'], only)

  assert.equal(out, 'no dead letters\n', errors)
  assert.deepEqual(await readdir(folder), [])
  await rm(folder, { recursive: true })
})

test('a user without a name is identified by uid', () => {
  assert.match(userName(failUserLookup), /^uid \d+$/)
})

function failUserLookup(): never {
  throw new Error('uv_os_get_passwd returned ENOENT')
}

describe('holdfast dead-letters', () => {
  beforeEach(async () => {
    await orders().query('truncate hf.waiting_event, hf.inbox, hf.subscription')
    await orders().query(INSERT_DEAD_LETTERS, [EDGE])
  })

  test('list groups dead letters by cause, shows their age, and exits with 1', async () => {
    const { code, out } = await holdfast('list')

    assert.equal(code, 1)
    assert.match(out, new RegExp(`^${EDGE} {2}orders.paid {2}3 failed with 2 keys, oldest `))
    assert.match(
      out,
      /\n {4}HF_HANDLER_FAILED: RangeError; see the server log for details, under trace …\n {4}holdfast dead-letters show id-1\n/,
    )
    assert.match(out, /\n {4}HF_EVENT_INVALID: orders\.paid: no total\n/)
    assert.match(
      out,
      /\n4 dead letters\. To deliver again, run: holdfast dead-letters redrive --yes\n$/,
    )
  })

  test('events that keep failing are listed, and can be skipped', async () => {
    await orders().query(
      `update hf.waiting_event set status = 'scheduled', failures = 1, ordering_key = '' where error is not null`,
    )

    const { code, out } = await holdfast('list')

    assert.equal(code, 1)
    assert.match(out, /3 retrying without a key, oldest .+\n {4}HF_HANDLER_FAILED: RangeError/)
    assert.match(out, /\nno dead letters, but 4 retrying events\n$/)
    const all = await holdfast(
      'skip',
      '--all',
      '--subscription',
      EDGE,
      '--reason',
      'stale',
      '--yes',
    )
    assert.match(all.out, /leaves 4 retrying events\. .*\n0 skipped/)
    assert.match((await holdfast('show', 'id-1')).out, /isDead +false\n[^]*"n": 1/)
    const skipped = await holdfast('skip', 'id-1', '--reason', 'stale', '--yes')
    assert.match(skipped.out, /\n1 skipped\n$/)
    assert.equal((await remainingRows()).length, 4)
  })

  test('skip needs an edge if the event has failed for several subscribers', async () => {
    await orders().query(
      `insert into hf.waiting_event (name, tenant, id, event_id, ordering_key, payload, headers, status, error)
       select 'orders>other', tenant, id, event_id, ordering_key, payload, headers, status, error from hf.waiting_event where event_id = 'id-1'`,
    )
    const skip = ['skip', 'id-1', '--reason', 'stale', '--yes']

    assert.notEqual((await holdfast(...skip)).code, 0)
    assert.equal((await remainingRows()).length, 6)
    assert.match((await holdfast(...skip, '--subscription', EDGE)).out, /\n1 skipped\n$/)
  })

  test('--code also matches the code of the cause, and an HTTP status is not masked', async () => {
    const error = 'HF_HANDLER_FAILED: HF_CALL_FAILED: attempt 3 responded with status 422'
    await orders().query(
      `update hf.waiting_event set error = $1, error_pattern = hf.error_pattern($1) where event_id = 'id-4'`,
      [error],
    )

    const { out } = await holdfast('list', '--code', 'HF_CALL_FAILED')

    assert.match(out, /attempt … responded with status 422\n[^]*\n1 dead letter\./)
  })

  test('list names the tenants, and redrive can select one', async () => {
    await orders().query(
      `update hf.waiting_event set headers = headers || jsonb_build_object('account', 'tenant-' || ordering_key)`,
    )

    assert.match(
      (await holdfast('list')).out,
      /3 failed with 2 keys, .*, for tenant-b and 1 more\n/,
    )
    assert.equal((await holdfast('redrive', '--tenant', 'tenant-b', '--yes')).out, '2 redriven\n')
  })

  test('a repeated option or an unknown code is a usage error', async () => {
    const repeated = await holdfast('redrive', '--id', 'id-1', '--id', 'id-2', '--yes')
    const unknown = await holdfast('list', '--code', 'HF_TYPO')

    assert.deepEqual([repeated.code, unknown.code], [2, 2])
    assert.match(repeated.errors, /can be given only once/)
  })

  test('events for a renamed subscriber are listed, and remain until they are purged', async () => {
    await orders().query(
      `update hf.waiting_event set name = 'orders>stock', enqueued_at = enqueued_at - interval '2 days', status = 'ready', wake_at = now(), error = null`,
    )
    const purgeArgs = ['purge', 'orders>stock', '--reason', 'counted by hand']

    const listed = await holdfast('list')
    const dryRun = await holdfast(...purgeArgs)
    const before = await remainingRows()
    const skipped = await holdfast(...purgeArgs, '--yes')
    const known = await holdfast('purge', EDGE, '--reason', 'by mistake', '--yes')

    assert.equal(listed.code, 1)
    assert.match(listed.out, /^orders>stock {2}5 orphaned events, oldest .+\n/)
    assert.match(listed.out, /\n {4}holdfast dead-letters purge 'orders>stock' --reason/)
    assert.match(dryRun.out, /\nNothing was changed\. Pass --yes to discard them permanently\.\n$/)
    assert.equal(before.length, 5)
    assert.deepEqual([skipped.out, await remainingRows()], ['5 skipped\n', []])
    assert.match((await holdfast('history')).out, /skip .+ orders>stock .+\n.+counted by hand/)
    assert.match(known.errors, /has a subscriber/)
  })

  test('purge retires a removed subscription once no instance declares it', async () => {
    const subscribed = async (): Promise<number> =>
      (await orders().query('select from hf.active_subscription')).rowCount
    await orders().query(
      `insert into hf.subscription values ($1, 'orders.gone', now(), 'infinity')`,
      [EDGE],
    )
    await orders().query(
      `update hf.waiting_event set headers = '{"event":"orders.gone"}' where event_id = 'id-4'`,
    )
    const retireArgs = ['purge', EDGE, '--reason', 'removed']

    const early = await holdfast(...retireArgs, '--yes')
    await orders().query(`update hf.subscription set declared_at = now() - interval '1 minute'`)
    const listed = await holdfast('list')
    const dryRun = await holdfast(...retireArgs)
    const before = await subscribed()
    const retired = await holdfast(...retireArgs, '--yes')

    assert.match(early.errors, /was running in the last 30 s/)
    assert.match(listed.out, /orders\.gone {2}is active, but no running instance declares it/)
    assert.match(dryRun.out, /^would retire the subscription to orders\.gone/)
    assert.match(retired.out, /^retired the subscription to orders\.gone .*\n1 skipped\n$/)
    assert.deepEqual([before, await subscribed(), (await remainingRows()).length], [1, 0, 4])
  })

  test('changes-need-confirmation: without --yes, redrive and skip only print what they would do', async () => {
    const before = await remainingRows()

    const redriven = await holdfast('redrive', '--code', 'HF_HANDLER_FAILED')
    const skipped = await holdfast('skip', 'id-1', '--reason', 'refunded')

    assert.match(redriven.out, /Nothing was changed\. Pass --yes to redrive 3 events in order/)
    assert.match(skipped.out, /key a {2}blocks 1 later event\nNothing was changed/)
    assert.deepEqual(await remainingRows(), before)
    assert.match(
      (await holdfast('history')).out,
      /^no dead letters have been redriven or skipped\n$/,
    )
  })

  test('redrive --yes redrives the dead letters with one error code and leaves the others', async () => {
    const { code, out } = await holdfast('redrive', '--code', 'HF_HANDLER_FAILED', '--yes')

    assert.deepEqual([code, out], [0, '3 redriven\n'])
    assert.deepEqual(await remainingRows(), [
      'id-1 well',
      'id-2 well',
      'id-3 well',
      'id-4 HF_EVENT_INVALID: orders.paid: no total',
      'id-5 well',
    ])
  })

  test('dead-letter-changes-are-recorded: each decision is recorded with its operator and reason', async () => {
    await holdfast('skip', 'id-4', '--reason', 'refunded by hand', '--by', 'ada', '--yes')
    await holdfast('redrive', '--id', 'id-1', '--reason', 'fixed', '--yes')

    const { out } = await holdfast('history', '--json')

    const { decisions } = JSON.parse(out)
    const { username: by } = userInfo()
    assert.deepEqual(
      decisions.map(({ decidedAt: _decidedAt, ...rest }: { readonly decidedAt: string }) => rest),
      [
        { action: 'redrive', by, reason: 'fixed', edge: EDGE, event: 'orders.paid', id: 'id-1' },
        {
          action: 'skip',
          by: 'ada',
          reason: 'refunded by hand',
          edge: EDGE,
          event: 'orders.paid',
          id: 'id-4',
        },
      ],
    )
    assert.ok(!(await remainingRows()).some((line) => line.startsWith('id-4')))
  })

  test('show prints the payload and the blocked count, and reports an unknown ID or edge', async () => {
    const shown = await holdfast('show', 'id-1')
    const unknown = await holdfast('show', 'missing')
    const wrong = await holdfast('list', '--subscription', 'orders>missing')

    assert.match(shown.out, /blockedCount +1\n/)
    assert.match(shown.out, /payload +\{\n {2}"n": 1\n\}/)
    assert.deepEqual(
      [unknown.code, unknown.out],
      [1, 'no dead letter or retrying event has the ID missing\n'],
    )
    assert.equal(wrong.code, 2)
    assert.match(wrong.errors, /unknown subscription 'orders>missing'\. Valid names: /)
  })
})
