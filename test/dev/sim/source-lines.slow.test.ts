/**
 * A report names the line that sent a statement, with every SQL client.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { pgTable, text } from 'drizzle-orm/pg-core'
import { command, contract, service, sql, system, type System } from 'holdfast/services'
import { drizzle } from 'holdfast/drizzle'
import { kysely } from 'holdfast/kysely'
import { explain, simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { project } from '../../support/sim-project.ts'

const notes = contract('notes', { add: command({ input: z.object({}) }) })
const options = { migrations: new URL('./audit/migrations/', import.meta.url) }
const seen = pgTable('seen', { id: text(), cents: text() })
const ROW = { id: 'a', cents: '1' }

/** Each statement is on the line that has the name of its client. */
const SERVICES = {
  sql: service(notes, sql(options), {
    handlers: {
      add: async ({ tx }) => {
        await tx.query(`insert into seen (id, cents) values ('a', 1)`) // sql
      },
    },
  }),
  kysely: service(notes, kysely<{ seen: typeof ROW }>(options), {
    handlers: {
      add: async ({ tx }) => {
        await tx.insertInto('seen').values(ROW).execute() // kysely
      },
    },
  }),
  drizzle: service(notes, drizzle(options), {
    handlers: {
      add: async ({ tx }) => {
        await tx.insert(seen).values(ROW) // drizzle
      },
    },
  }),
  together: service(notes, drizzle(options), {
    handlers: {
      add: async ({ tx }) => {
        await Promise.all([tx.select().from(seen), tx.insert(seen).values(ROW)]) // together
      },
    },
  }),
}

/** Each program sends its statement on line 3. */
const PROGRAMS = {
  'a client of pg': `import pg from 'pg'; const client = new pg.Client(); await client.connect()
export const fetch = async () => {
  await client.query('insert into seen values ($1)', ['a'])`,
  'Drizzle on a pool': `import pg from 'pg'; import { drizzle } from 'drizzle-orm/node-postgres'; import { pgTable, text } from 'drizzle-orm/pg-core'
const db = drizzle(new pg.Pool()); export const fetch = async () => {
  await db.insert(pgTable('seen', { id: text() })).values({ id: 'a' })`,
  'postgres.js 4': `import postgres from 'postgres-4'; const sql = postgres()
export const fetch = async () => {
  await sql\`insert into seen values (\${'a'})\``,
  'postgres.js 3': `import postgres from 'postgres'; const sql = postgres()
export const fetch = async () => {
  await sql\`insert into seen values (\${'a'})\``,
}

async function findCause(target: System, scenario: SimulateOptions): Promise<string | undefined> {
  const always: SimulateOptions['always'] = {
    'there are no rows': async (check) => (await check.sql('notes')`select from seen`).length === 0,
  }
  const all = { ...scenario, faults: [], seeds: 1, always }
  const [violation] = (await simulate(target, all)).violations
  return violation && (await explain(target, all, violation))?.summary[2]
}

for (const [name, own] of Object.entries(SERVICES)) {
  test(`a handler's statement has its line: ${name}`, async () => {
    const lines = readFileSync(import.meta.filename, 'utf8').split('\n')
    const line = 1 + lines.findIndex((each) => each.endsWith(` // ${name}`))

    const cause = await findCause(system('notes', { services: [own] }), {
      workload: (w) => w.client(notes).add({}),
    })

    assert.match(
      cause ?? '',
      new RegExp(`^Look at notes.add: .*\`insert into .*source-lines.slow.test.ts:${line}\\)`),
    )
  })
}

for (const [name, source] of Object.entries(PROGRAMS)) {
  test(`a program's statement has its line: ${name}`, async (t) => {
    const files = await project(t, {
      'src/app.js': `${source}\n  return new Response()\n}`,
      'schema.sql': 'create table seen (id text)',
    })
    await symlink(new URL('../../../node_modules', import.meta.url), files.url('node_modules'))

    const cause = await findCause(system('plain', { services: [] }), {
      programs: { notes: { entry: files.url('src/app.js'), schema: files.url('schema.sql') } },
      workload: (w) => w.request('notes', { path: '/' }),
    })

    assert.match(cause ?? '', /\(src\/app\.js:3\)/)
  })
}
