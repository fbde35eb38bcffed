/** No context returns the rows of a projection that is being rebuilt, whether or not it asks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, type SqlExecutor, withPrepare } from 'holdfast'
import { command, contract, query, serve, service, sql, system } from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { projection, stream } from 'holdfast/event-sourcing'
import { recordsQuery, selectRecords } from 'holdfast/reconciliation'
import { scatterGather, sharded } from 'holdfast/sharding'
import { z } from 'zod'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'

const Id = z.object({ account: z.string() })
const Text = z.object({ text: z.string() })
const database = sql({ migrations: new URL('./balances/', import.meta.url) })

/** What a rebuild leaves between its two transactions. No projector runs in this state. */
const BEGIN_REBUILD = `update hf.projection set state = 'clearing', generation = default; delete from balance`

const NOT_READY = '503 HF_PROJECTION_NOT_READY'

const count = async (tx: SqlExecutor, text: string): Promise<number> =>
  (await tx.query(text)).rows.length

const deposited = event({ payload: Id, orderingKey: ({ account }) => account })
const deposit = command({ input: Id })

function declareBalances<E extends Parameters<typeof stream>[1]['events'][number]>(source: E) {
  const account = stream('account', { events: [source], initial: () => 0, evolve: (n) => n })
  const balances = projection('balances', {
    streams: [account],
    tables: ['balance'],
    mode: 'inline',
    apply: async ({ tx, events }) => {
      for (const { streamId } of events)
        await tx.query('insert into balance values ($1, 100)', [streamId])
    },
  })
  return { account, balances }
}

async function post(url: string, input: object): Promise<string> {
  const headers = {
    'content-type': 'application/json',
    'holdfast-deadline-ms': '60000',
    'x-api-key': 'key',
  }
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(input) })
  const text = await response.text()
  return response.ok ? text : `${response.status} ${JSON.parse(text).code}`
}

async function start(declared: Parameters<typeof serve>[0], variables: Record<string, string>) {
  const environment = {
    PORT: '0',
    HOLDFAST_INTERNAL_HOST: '127.0.0.1',
    HOLDFAST_ACCESS: 'audit',
    HOLDFAST_LOG_LEVEL: 'error',
    ...variables,
  }
  const running = await serve(declared, { environment })
  return {
    call: (name: string, input = {}) => post(`${running.services[0]?.origin}/bank/${name}`, input),
    callPublic: (path: string, input: object) => post(running.origin + path, input),
    [Symbol.asyncDispose]: () => running.drain(),
  }
}

test('a scatter-gather query fails while one shard rebuilds a projection', async () => {
  const total = query({ input: z.object({}), output: z.array(z.int()) })
  const bank = contract('bank', { deposit, deposited, asking: total, forgetting: total })
  const { account, balances } = declareBalances(bank.deposited)
  const shards = sharded(database, {
    tables: { balance: 'account', note: 'account' },
    shards: ['a', 'b'],
  })
  const bankService = service(bank, shards, {
    streams: [account],
    projections: [balances],
    shardBy: {
      deposit: ({ input }) => input.account,
      asking: 'all-shards',
      forgetting: 'all-shards',
    },
    handlers: {
      deposit: async ({ streams, input: data }) => {
        await streams.append(
          account,
          data.account,
          { type: 'deposited', data },
          { expectedVersion: 0 },
        )
      },
      asking: scatterGather({
        maxRowsPerShard: 1,
        scatter: async ({ owned, projections }) => {
          owned('account')
          return [await projections.version('balances')]
        },
        gather: ({ rows }) => rows,
      }),
      forgetting: scatterGather({
        maxRowsPerShard: 1,
        scatter: async ({ tx, owned }) => [
          await count(tx, `select from balance where ${owned('account')}`),
        ],
        gather: ({ rows }) => [rows.reduce((sum, each) => sum + each)],
      }),
    },
  })
  const [a, b] = [await freshPostgresUrl(), await freshPostgresUrl()]
  await using running = await start(system('shop', { services: [bankService] }), {
    DATABASE_URL_BANK: a,
    DATABASE_URL_BANK__B: b,
  })
  for (const name of 'abcdef') await running.call('deposit', { account: name })
  const ask = () => Promise.all([running.call('asking'), running.call('forgetting')])
  assert.deepEqual(await ask(), ['[1,1]', '[6]'])

  await queryOnce(b, BEGIN_REBUILD)

  assert.deepEqual(await ask(), [NOT_READY, NOT_READY])
})

function declareReaders() {
  const read = query({ input: Text, output: z.int() })
  const bank = contract(
    'bank',
    {
      deposit,
      deposited,
      inQuery: read,
      inPrepare: read,
      inCommand: command({ input: Text, output: z.int() }),
      inDefer: command({ input: Text, output: z.int() }),
      inRule: command({ input: Text, output: z.int(), http: { route: 'POST /rule' } }),
      records: recordsQuery(),
    },
    { principal: z.object({ id: z.string() }) },
  )
  const { account, balances } = declareBalances(bank.deposited)
  const bankService = service(bank, database, {
    streams: [account],
    projections: [balances],
    authenticate: apiKey({ header: 'X-Api-Key', toPrincipal: () => ({ id: 'ada' }) }),
    authorize: { inRule: async ({ db, input }) => (await count(db, input.text)) === 1 },
    handlers: {
      deposit: async ({ streams, input: data }) => {
        await streams.append(
          account,
          data.account,
          { type: 'deposited', data },
          { expectedVersion: 0 },
        )
      },
      inQuery: ({ tx, input }) => count(tx, input.text),
      inCommand: ({ tx, input }) => count(tx, input.text),
      inPrepare: withPrepare(
        (context) => context.read((tx) => count(tx, context.input.text)),
        ({ prepared }) => prepared,
      ),
      inDefer: ({ tx, input }) => (tx.defer(input.text), 1),
      inRule: () => 1,
      records: selectRecords('select account as key, cents as value from rich'),
    },
  })
  return system('shop', { services: [bankService] })
}

test('only-live-versions-return-rows: every context is protected, also through a view or a function', async () => {
  const url = await freshPostgresUrl()
  await using running = await start(declareReaders(), { DATABASE_URL_BANK: url })
  const everywhere = async (text: string): Promise<readonly string[]> => {
    const calls = ['inQuery', 'inPrepare', 'inCommand', 'inDefer'].map((name) =>
      running.call(name, { text }),
    )
    return [...new Set(await Promise.all([...calls, running.callPublic('/rule', { text })]))]
  }
  const readers = ['select from BALANCE', 'select from rich', 'select where count_rich() = 1']
  const page = { asOf: new Date().toISOString(), after: null, partitions: null }
  await running.call('deposit', { account: 'a' })
  for (const text of readers) assert.deepEqual(await everywhere(text), ['1'], text)
  assert.match(await running.call('records', page), /digests/)

  await queryOnce(url, BEGIN_REBUILD)

  for (const text of readers) assert.deepEqual(await everywhere(text), [NOT_READY], text)
  assert.equal(await running.call('records', page), NOT_READY)
  assert.deepEqual(await everywhere('select max(balance) from note'), ['1'], 'a column is no table')
})
