/**
 * Tests that a run is the same whether its databases were migrated or loaded from the cache.
 */
import assert from 'node:assert/strict'
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { byLevel } from '../../support/level.ts'
import { selectSimulatorPrograms } from '../../support/postgres-server.ts'
import { project } from '../../support/sim-project.ts'

selectSimulatorPrograms()

const SYSTEM = `import { command, contract, service, sql, system } from '${import.meta.resolve('holdfast/services')}'
const input = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } }
export const notes = contract('notes', { add: command({ input }) })
const add = async ({ tx }) => void (await tx.query('insert into note default values returning *, pg_current_xact_id(), ctid'))
export const app = system('notes', { services: [service(notes, sql({ migrations: new URL('migrations/', import.meta.url) }), { handlers: { add } })] })`

const SCENARIO = `import { notes } from './system.js'
export const scenario = { faults: [], workload: (w) => w.concurrently(3, () => w.client(notes).add({})) }`

const createTable = (
  first: number,
): string => `create table note (id int generated always as identity (start ${first}));
  insert into note default values; create table old (id int); drop table old`

for (const database of byLevel({ push: ['pglite'], full: ['pglite', 'postgres'] })) {
  test(`${database}: a cached database gives the same trace, and a changed migration does not use it`, async (t) => {
    const files = await project(t, {
      'system.js': SYSTEM,
      'notes.sim.js': SCENARIO,
      'migrations/0001_note.sql': createTable(1),
    })
    const run = async (): Promise<{
      readonly hash: string
      readonly entries: readonly number[]
    }> => {
      const { code, output } = await files.holdfast(
        'sim',
        '--seeds',
        '2',
        '--json',
        '--database',
        database,
      )
      assert.equal(code, 0, output)
      const names = readdirSync(files.url('.holdfast/sim/cache'))
      return {
        hash: JSON.parse(output).traceHash,
        entries: names.map((name) => statSync(files.url(`.holdfast/sim/cache/${name}`)).ino),
      }
    }

    const [cold, warm] = [await run(), await run()]
    writeFileSync(files.url('migrations/0001_note.sql'), createTable(50))
    const changed = await run()

    assert.deepEqual(warm, cold)
    assert.notEqual(changed.hash, cold.hash)
    assert.equal(changed.entries.length, cold.entries.length + 1)
  })
}
