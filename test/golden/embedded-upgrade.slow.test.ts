/** Upgrades the recorded tables of 0.2 in an embedded database. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { migrate } from '../../src/core/schema/migrate.ts'
import { ALL_FEATURES } from '../support/all-features.ts'
import { pglite } from '../support/databases.ts'
import { column, open, script } from '../support/migrating.ts'

test('an embedded database of 0.2 needs no `holdfast migrate`, because no other process can use it', async () => {
  await using database = open(await pglite.fresh())
  await script(
    database,
    `${readFileSync('test/golden/stored-database/0.2.sql', 'utf8')}; reset all`,
  )

  await migrate(database, [], ALL_FEATURES)

  const converted = 'select distinct error_pattern is not null from hf.job where error is not null'
  assert.deepEqual(await column(database, converted), [true])
})
