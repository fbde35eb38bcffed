/**
 * Kills one process and pauses another in the middle of a scheduled run, on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { readMigrations } from '../../src/services/host/migrations.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { yearly } from '../core/jobs/schedules/jobs/system.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { ALL_FEATURES } from '../support/all-features.ts'
import { eventually } from '../support/eventually.ts'
import { NODE_FLAGS } from '../support/node-options.ts'

test(
  'each slot commits once although processes are killed and paused during runs',
  { timeout: 180_000 },
  async (t) => {
    const url = await freshPostgresUrl()
    const time = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
    const database = openDatabase(connectPostgres({ url }), time)
    t.after(() => database.close())
    for (const each of yearly.services)
      await migrate(database, await readMigrations(each), ALL_FEATURES)
    const start = (name: string) => {
      const args = [...NODE_FLAGS, 'test/chaos/schedule-process.ts', url, name]
      const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] })
      t.after(() => child.kill('SIGKILL'))
      return child
    }
    const waitForRuns = async (name: string, count: number): Promise<void> => {
      const text = 'select from run where release = $1'
      await eventually(async () => (await database.query(text, [name])).rows.length >= count)
    }

    const expireLeases = () =>
      database.query(`update hf.job set wake_at = now() where status = 'running'`)

    const killed = start('killed')
    await once(killed.stdout, 'data')
    killed.kill('SIGKILL')
    await expireLeases()
    const paused = start('paused')
    await once(paused.stdout, 'data')
    paused.kill('SIGSTOP')
    await expireLeases()
    const other = start('other')
    await waitForRuns('other', 3)
    paused.kill('SIGCONT')
    other.kill('SIGKILL')
    await expireLeases()
    await waitForRuns('paused', 2)

    const { rows } = await database.query<{ second: number }>(
      'select extract(epoch from slot - min(slot) over ())::int as second from run order by place',
    )
    assert.deepEqual(
      rows.map(({ second }) => second),
      rows.map((_, index) => index),
    )
  },
)
