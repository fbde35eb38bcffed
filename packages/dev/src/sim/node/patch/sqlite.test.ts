import assert from 'node:assert/strict'
import { DatabaseSync } from 'node:sqlite'
import { test } from 'node:test'
import { runInProcess } from '../../../../../../test/support/small-world.ts'
import { EPOCH_MS } from '../../kernel/process.ts'

async function select(columns: string): Promise<readonly unknown[]> {
  return runInProcess(() => {
    using database = new DatabaseSync(':memory:')
    database.exec(`
      create table note (created default current_timestamp);
      create index by_day on note (date(created));
      insert into note default values`)
    return Object.values(database.prepare(`select ${columns} from note`).get() ?? {})
  })
}

test('SQLite reads the simulated clock, and leaves other times as they are', async () => {
  assert.deepEqual(
    await select(
      `created, date('now', '+1 day'), strftime('%Y'), unixepoch(), time('subsec'), date(0, 'unixepoch')`,
    ),
    ['2026-01-05 00:00:00', '2026-01-06', '2026', EPOCH_MS / 1_000, '00:00:00.000', '1970-01-01'],
  )
})

test("SQLite's random numbers come from the seed", async () => {
  const columns = 'random() % 1000000, hex(randomblob(8))'

  assert.deepEqual(await select(columns), await select(columns))
})
