/** Transactions that brought the first token of a leader at the same moment could fail with a unique violation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { postgres } from '../../../support/databases.ts'
import { open, script } from '../../../support/migrating.ts'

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
