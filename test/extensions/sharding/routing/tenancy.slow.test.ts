/**
 * Tests tenancy in a sharded service, where each tenant has rows on several shards.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { scatterGather, sharded } from 'holdfast/sharding'
import { jwt } from 'holdfast/jwt'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'

const Note = z.object({ id: z.string() })
const notes = contract(
  'notes',
  {
    write: command({ input: Note }),
    open: query({ input: Note, output: z.string(), http: { route: 'GET /notes/:id' } }),
    list: query({ input: z.object({}), output: z.array(z.string()) }),
  },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

const migrations = new URL('../../../services/auth/notes/', import.meta.url)
const database = sharded(sql({ migrations }), { tables: { note: 'id' }, shards: ['a', 'b'] })
const notesService = service(notes, database, {
  authenticate: jwt({ audience: 'notes' }),
  authorize: {
    open: async ({ db, input }) =>
      (await db.query('select from note where id = $1', [input.id])).rowCount > 0,
  },
  tenancy: { role: 'notes_tenant' },
  shardBy: { write: ({ input }) => input.id, open: ({ input }) => input.id, list: 'all-shards' },
  handlers: {
    write: async ({ tx, input }) => {
      await tx.query(`insert into note values ($1, 'ada')`, [input.id])
    },
    open: ({ input }) => input.id,
    list: scatterGather({
      maxRowsPerShard: 100,
      scatter: async ({ tx, owned }) =>
        (await tx.query<{ id: string }>(`select id from note where ${owned('id')}`)).rows,
      gather: ({ rows }) => rows.map(({ id }) => id).toSorted(),
    }),
  },
})

const app = await startTestSystem(system('notes', { services: [notesService] }))
after(() => app.stop())

const clientOf = (tenant: string) => app.client(notes, { principal: { id: 'ada', tenant } })
const idsOf = (tenant: string): string[] => Array.from({ length: 8 }, (_, n) => `${tenant}${n}`)

for (const tenant of ['acme', 'evil'])
  for (const id of idsOf(tenant)) await clientOf(tenant).write({ id })

test("a scatter-gather query returns only its tenant's rows of each shard", async () => {
  assert.deepEqual(await clientOf('acme').list({}), idsOf('acme'))
})

test("a rule reads its tenant's rows on the shard of its request", async () => {
  for (const id of idsOf('acme')) {
    assert.equal(await clientOf('acme').open({ id }), id)
    await assert.rejects(clientOf('evil').open({ id }), { code: 'HF_FORBIDDEN' })
  }
})
