/**
 * Goal: an operator sees why events are dead, changes nothing by looking, and leaves a record of what was
 * decided. Method: the program itself, on a PostgreSQL in which five events of the market have died.
 */
import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir, userInfo } from 'node:os'
import { join } from 'node:path'
import { after, beforeEach, describe, test } from 'node:test'
import { readMigrations } from '../../packages/holdfast/src/host/index.ts'
import { type Database, migrate, openDatabase } from '../../packages/holdfast/src/db/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/world/index.ts'
import { connectPglite } from '../../packages/holdfast/src/adapters/pglite/pglite.ts'
import { connectPostgres } from '../../packages/holdfast/src/adapters/postgres/pool.ts'
import { userName } from '../../packages/holdfast/src/cli/dead-letters.ts'
import { market } from '../../examples/market/system.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { commandLine } from '../support/command-line.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const databases = new Map<string, Database>()
const environment: Record<string, string> = {}
for (const service of market.services) {
  // oxlint-disable no-await-in-loop -- one database after the other.
  const url = await freshPostgresUrl()
  const database = openDatabase(connectPostgres({ url }), world)
  await migrate(database, await readMigrations(service))
  environment[`DATABASE_URL_${service.name.toUpperCase()}`] = url
  databases.set(service.name, database)
  // oxlint-enable no-await-in-loop
}
after(() => Promise.all([...databases.values()].map((each) => each.close())))

const EDGE = market.eventEdges.find(({ source }) => source === 'orders')?.name ?? ''

function orders(): Database {
  const found = databases.get('orders')
  assert.ok(found !== undefined)
  return found
}

const holdfast = (...args: readonly string[]): ReturnType<typeof commandLine> =>
  commandLine(['dead', ...args, 'examples/market'], environment)

const logged = (trace: string): string =>
  `HF_HANDLER_FAILED: RangeError; the log of the service has the details at trace ${trace}`

/**
 * Three died of one cause, as the consumer says it, one of another; one is well but waits behind the first.
 */
const DIED = `insert into hf.outbox (edge, part, id, key, body, head, due_at, attempts, error)
  select $1, 0, 'id-' || n, key, jsonb_build_object('n', n), '{"event":"orders.placed"}',
    case when error is not null then 'infinity'::timestamptz end, 12, error
  from (values (1, 'a', '${logged('4bf92f3577b34da6a3ce929d0e0e4736')}'),
    (2, 'b', '${logged('ebdeabbc314671e6e646d2dcab9b3962')}'),
    (3, 'b', '${logged('0e05aed14062d23abae1f3b907508fe7')}'),
    (4, 'c', 'HF_EVENT_INVALID: orders.placed: no total'), (5, 'a', null)) as died(n, key, error)`

async function left(): Promise<readonly string[]> {
  const { rows } = await orders().query<{ line: string }>(
    `select id || ' ' || coalesce(error, 'well') as line from hf.outbox order by seq`,
  )
  return rows.map(({ line }) => line)
}

test('while a program has the embedded databases, it is said which, and how to go on', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-dead-'))
  const [first] = market.services
  assert.ok(first)
  const held = await connectPglite({ directory: join(folder, 'db', first.name) })

  try {
    const { code, errors } = await commandLine(['dead', 'list', 'examples/market'], {
      HOLDFAST_DIR: folder,
    })

    assert.notEqual(code, 0)
    assert.match(errors, new RegExp(`${first.name}: process ${process.pid} holds`))
    assert.match(errors, /`holdfast dev`, end it with Ctrl-C/)
  } finally {
    await held.close()
    await rm(folder, { recursive: true })
  }
})

test('where no service has ever run, nothing is made, and it is said where to look', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-dead-'))
  const foreign = { DATABASE_URL_ORDERS: await freshPostgresUrl(), HOLDFAST_SERVICES: 'orders' }

  for (const place of [{ HOLDFAST_DIR: folder }, { HOLDFAST_DIR: folder, ...foreign }]) {
    // oxlint-disable-next-line no-await-in-loop -- one after the other.
    const { code, errors } = await commandLine(['dead', 'list', 'examples/market'], place)

    assert.notEqual(code, 0)
    assert.match(errors, /HF_CONFIG_INVALID.*has never run with/s)
    assert.match(errors, /HOLDFAST_DIR, DATABASE_URL/)
  }
  assert.deepEqual(await readdir(folder), [])
  await rm(folder, { recursive: true })
})

test('where only one service runs, only its database is opened', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-dead-'))
  const { DATABASE_URL_ORDERS = '' } = environment
  const only = { DATABASE_URL_ORDERS, HOLDFAST_SERVICES: 'orders', HOLDFAST_DIR: folder }

  const { out, errors } = await commandLine(['dead', 'list', 'examples/market'], only)

  assert.equal(out, 'no dead letters\n', errors)
  assert.deepEqual(await readdir(folder), [])
  await rm(folder, { recursive: true })
})

test('a user without a name is known by his number', () => {
  assert.match(userName(nameless), /^uid \d+$/)
})

function nameless(): never {
  throw new Error('uv_os_get_passwd returned ENOENT')
}

describe('holdfast dead', () => {
  beforeEach(async () => {
    await orders().query('truncate hf.outbox, hf.inbox, hf.subscription')
    await orders().query(DIED, [EDGE])
  })

  test('list groups the dead by their causes, says how old they are, and exits with 1', async () => {
    const { code, out } = await holdfast('list')

    assert.equal(code, 1)
    assert.match(out, new RegExp(`^${EDGE} {2}orders.placed {2}3 dead of 2 keys, the oldest for `))
    assert.match(
      out,
      /\n {4}HF_HANDLER_FAILED: RangeError; [a-z ]+ trace …\n {4}holdfast dead show id-1\n/,
    )
    assert.match(out, /\n {4}HF_EVENT_INVALID: orders\.placed: no total\n/)
    assert.match(out, /\n4 dead; holdfast dead redrive --yes lets them go again\n$/)
  })

  test('list says what keeps failing though it is not given up', async () => {
    await orders().query(
      `update hf.outbox set due_at = clock_timestamp(), attempts = 1, key = '',
         at = at - interval '2 minutes' where error is not null`,
    )

    const { code, out } = await holdfast('list')

    assert.equal(code, 1)
    assert.match(
      out,
      /3 failing without a key, the oldest for .+\n {4}HF_HANDLER_FAILED: RangeError/,
    )
    assert.match(out, /\nno dead letters\n$/)
  })

  test('what waits for a subscriber that was renamed is listed, and stays until somebody gives it up', async () => {
    await orders().query(
      `update hf.outbox set edge = 'orders>stock', at = at - interval '2 days', due_at = null, error = null`,
    )
    const skipping = ['skip-edge', 'orders>stock', '--reason', 'counted by hand']

    const listed = await holdfast('list')
    const asked = await holdfast(...skipping)
    const before = await left()
    const skipped = await holdfast(...skipping, '--yes')
    const known = await holdfast('skip-edge', EDGE, '--reason', 'by mistake', '--yes')

    assert.equal(listed.code, 1)
    assert.match(listed.out, /^orders>stock {2}5 events stranded, the oldest for .+\n/)
    assert.match(listed.out, /\n {4}holdfast dead skip-edge 'orders>stock' --reason/)
    assert.match(asked.out, /\nnothing was changed; --yes skips them for good\n$/)
    assert.equal(before.length, 5)
    assert.deepEqual([skipped.out, await left()], ['5 skipped\n', []])
    assert.match((await holdfast('decisions')).out, /skip .+ orders>stock .+\n.+counted by hand/)
    assert.match(known.errors, /has a subscriber/)
  })

  test('skip-edge retires a removed subscription once no instance declares it', async () => {
    const subscribed = async (): Promise<number> =>
      (await orders().query('select from hf.active_subscription')).rowCount
    await orders().query(
      `insert into hf.subscription values ($1, 'orders.gone', now(), 'infinity')`,
      [EDGE],
    )
    await orders().query(`update hf.outbox set head = '{"event":"orders.gone"}' where id = 'id-4'`)
    const retiring = ['skip-edge', EDGE, '--reason', 'removed']

    const early = await holdfast(...retiring, '--yes')
    await orders().query(`update hf.subscription set declared_at = now() - interval '1 minute'`)
    const listed = await holdfast('list')
    const asked = await holdfast(...retiring)
    const before = await subscribed()
    const retired = await holdfast(...retiring, '--yes')

    assert.match(early.errors, /was running in the last 30 s/)
    assert.match(listed.out, /orders\.gone {2}is active, but no running instance declares it/)
    assert.match(asked.out, /^would retire the subscription to orders\.gone/)
    assert.match(retired.out, /^retired the subscription to orders\.gone .*\n1 skipped\n$/)
    assert.deepEqual([before, await subscribed(), (await left()).length], [1, 0, 4])
  })

  test('D1: redrive and skip only say what they would do, until --yes', async () => {
    const before = await left()

    const redriven = await holdfast('redrive', '--code', 'HF_HANDLER_FAILED')
    const skipped = await holdfast('skip', 'id-1', '--reason', 'refunded')

    assert.match(redriven.out, /nothing was changed; --yes lets these 3 go again, in their order/)
    assert.match(skipped.out, /key a {2}1 later event of the key behind it\nnothing was changed/)
    assert.deepEqual(await left(), before)
    assert.match((await holdfast('decisions')).out, /^nothing was decided yet\n$/)
  })

  test('redrive --yes lets go what failed of one cause, and leaves the others', async () => {
    const { code, out } = await holdfast('redrive', '--code', 'HF_HANDLER_FAILED', '--yes')

    assert.deepEqual([code, out], [0, '3 redriven\n'])
    assert.deepEqual(await left(), [
      'id-1 well',
      'id-2 well',
      'id-3 well',
      'id-4 HF_EVENT_INVALID: orders.placed: no total',
      'id-5 well',
    ])
  })

  test('D2: what was skipped is on record, with who did it and why', async () => {
    await holdfast('skip', 'id-4', '--reason', 'refunded by hand', '--by', 'ada', '--yes')
    await holdfast('redrive', '--id', 'id-1', '--reason', 'fixed', '--yes')

    const { out } = await holdfast('decisions', '--json')

    const { decisions } = JSON.parse(out)
    const { username: by } = userInfo()
    assert.deepEqual(
      decisions.map(({ at: _at, ...rest }: { readonly at: string }) => rest),
      [
        { action: 'redrive', by, reason: 'fixed', edge: EDGE, event: 'orders.placed', ...ID_1 },
        {
          action: 'skip',
          by: 'ada',
          reason: 'refunded by hand',
          edge: EDGE,
          event: 'orders.placed',
          ...ID_4,
        },
      ],
    )
    assert.ok(!(await left()).some((line) => line.startsWith('id-4')))
  })

  test('show prints the payload and what waits behind it; an unknown id and edge are named', async () => {
    const shown = await holdfast('show', 'id-1')
    const unknown = await holdfast('show', 'nobody')
    const wrong = await holdfast('list', '--edge', 'orders>nobody')

    assert.match(shown.out, /holdsUp +1\n/)
    assert.match(shown.out, /payload +\{\n {2}"n": 1\n\}/)
    assert.deepEqual(
      [unknown.code, unknown.out],
      [1, 'there is no dead letter with the id nobody\n'],
    )
    assert.equal(wrong.code, 2)
    assert.match(wrong.errors, /there is no event edge 'orders>nobody'; there are /)
  })
})

const ID_1 = { key: 'a', id: 'id-1' }
const ID_4 = { key: 'c', id: 'id-4' }
