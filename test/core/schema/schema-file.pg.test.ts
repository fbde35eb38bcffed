/** Tests that `schema.sql` shows the database that the migrations create. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { createAllTables } from '../../../tools/schema/catalog.ts'
import { COMMAND, generateSchemaFile, SCHEMA_FILE } from '../../../tools/schema/schema-file.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { postgres } from '../../support/databases.ts'
import { open, script } from '../../support/migrating.ts'
import { dumpDatabase } from '../../support/pg-dump.ts'

const committed = readFileSync(SCHEMA_FILE, 'utf8')

/** A `not null` that a table has copied with `like` keeps the name that it had in the other table. */
const NOT_NULL_NAME = / CONSTRAINT \w+(?= NOT NULL)/g

/** Returns the paragraphs of the dump, each of which is about one statement. */
async function dumpAfter(create: (database: Database) => Promise<void>): Promise<Set<string>> {
  const fresh = await postgres.fresh()
  await using database = open(fresh)
  await create(database)
  const dump = await dumpDatabase(fresh.url ?? '', '--schema-only', '--no-comments')
  return new Set(dump.replaceAll(NOT_NULL_NAME, '').split('\n\n'))
}

test('schema.sql is current, and its tour names every table', async () => {
  const isCurrent = committed === (await generateSchemaFile())

  assert.ok(isCurrent, `${SCHEMA_FILE} is out of date. Run \`${COMMAND}\`.`)
})

// `pg_dump` also sees the kinds of objects and the properties that the generator does not read.
test('schema.sql creates the same objects as the migrations', async () => {
  const migrated = await dumpAfter(createAllTables)
  const loaded = await dumpAfter((database) => script(database, committed))

  assert.ok(migrated.values().some((statement) => statement.startsWith('CREATE TABLE hf.job ')))
  assert.deepEqual(
    { missing: [...migrated.difference(loaded)], extra: [...loaded.difference(migrated)] },
    { missing: [], extra: [] },
  )
})
