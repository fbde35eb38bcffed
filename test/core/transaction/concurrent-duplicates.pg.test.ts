/** The duplicates of a slow command wait for it without holding a connection. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, serve, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const COPIES = 12
const migrations = new URL('../../support/shop/ledger/', import.meta.url)

/** Starts two instances. The handler of a key that starts with `slow` runs until `finish` is called. */
async function start(isolation: 'read committed' | 'serializable') {
  const [arrived, runs]: [string[], string[]] = [[], []]
  const mayEnd = Promise.withResolvers<void>()
  const app = contract('app', {
    go: command({
      input: z.object({ id: z.string() }),
      idempotencyKey: ({ id }) => (arrived.push(id), id),
      http: { route: 'POST /go' },
    }),
  })
  const own = service(app, sql({ migrations, isolation }), {
    authorize: { go: 'anyone' },
    handlers: {
      async go({ input: { id } }) {
        runs.push(id)
        if (id.startsWith('slow')) await mayEnd.promise
      },
    },
  })
  const url = await freshPostgresUrl()
  const startInstance = (poolSize: number) =>
    serve(system('shop', { services: [own] }), {
      environment: {
        PORT: '0',
        DATABASE_URL_APP: url,
        HOLDFAST_DB_POOL_SIZE: String(poolSize),
        HOLDFAST_PUBLIC_TIMEOUT_MS: '30000',
      },
    })
  const [large, small] = [await startInstance(2 * COPIES), await startInstance(4)]
  return {
    large,
    small,
    arrived,
    runs,
    url,
    finish: mayEnd.resolve,
    async [Symbol.asyncDispose]() {
      mayEnd.resolve()
      await Promise.all([large.drain(), small.drain()])
    },
  }
}

/** Repeats a request that was shed, which happens on a loaded machine. */
async function post({ origin }: { readonly origin: string }, id: string): Promise<number> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(`${origin}/go`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ id }),
  })
  return (await response.text()).includes('HF_OVERLOADED') ? post({ origin }, id) : response.status
}

for (const isolation of ['read committed', 'serializable'] as const) {
  for (const [name, instance, keyOf] of [
    ['one command on the same instance', 'small', () => 'slow'],
    ['many commands on another instance', 'large', (n: number) => `slow-${n}`],
  ] as const) {
    test(`${isolation}: duplicates of ${name} leave the pool to other work`, async () => {
      await using rig = await start(isolation)
      const keys = Array.from({ length: COPIES }, (_, n) => keyOf(n))
      const distinct = [...new Set(keys)]
      const originals = distinct.map((id) => post(rig[instance], id))
      await eventually(() => rig.runs.length === distinct.length, 'the originals run')
      rig.arrived.length = 0
      const duplicates = keys.map((id) => post(rig.small, id))
      await eventually(() => rig.arrived.length >= COPIES, 'the duplicates arrive')

      const other = await post(rig.small, 'other')
      const blocked = await queryOnce(
        rig.url,
        `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`,
      )
      rig.finish()

      assert.deepEqual(blocked, [])
      assert.ok(other < 300, String(other))
      assert.deepEqual(new Set(await Promise.all([...originals, ...duplicates])), new Set([other]))
      assert.deepEqual(rig.runs.toSorted(), [...distinct, 'other'].toSorted())
    })
  }
}
