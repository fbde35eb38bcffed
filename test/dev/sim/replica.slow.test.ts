/**
 * Tests read replicas, where a read that follows a write to the primary may return stale data.
 *
 * A read-your-writes violation must occur only if the scenario has a lagging replica, and a stale
 * read must return a state that really existed. An unmodified program adds notes sequentially and
 * immediately reads each one from the replica.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import { type Scenario, simulate, type SimulationResult } from 'holdfast-dev/sim'

const NOTES = 40

interface ReplicaRun {
  readonly result: SimulationResult
  /** For each note, 1 if the replica had it immediately after the write, and otherwise 0. */
  readonly found: readonly number[]
  /** The number of notes on the replica after it has caught up. */
  readonly finalCount: unknown
  readonly written: unknown
}

async function notes(options: Partial<Scenario>, seed = 1): Promise<ReplicaRun> {
  const found: number[] = []
  let [finalCount, written]: unknown[] = []
  const result = await simulate(system('plain', { services: [] }), {
    seeds: [seed],
    faults: ['replica-lag'],
    replicas: { reader: { of: 'notes', lag: '1s' } },
    programs: {
      notes: {
        entry: new URL('programs/reader.ts', import.meta.url),
        schema: new URL('programs/notes.sql', import.meta.url),
        env: { DATABASE_URL: 'postgres://main/notes', READER_URL: 'postgres://reader/notes' },
      },
    },
    workload: async (w) => {
      const getJson = async (path: string): Promise<unknown> =>
        (await w.request('notes', { path })).json()
      for (let n = 0; n < NOTES; n += 1) {
        found.push(Number(await getJson(`/add/${n}`)))
        await w.sleep('50ms')
      }
      await w.sleep('2s')
      finalCount = await getJson('/count')
      written = await getJson('/write/x')
    },
    ...options,
  })
  assert.deepEqual(result.violations, [])
  return { result, found, finalCount, written }
}

test('a lagging replica misses the latest writes and eventually catches up', async () => {
  const { result, found } = await notes({})

  assert.ok((result.faultsFired['replica-lag'] ?? 0) > 0)
  assert.ok(found.includes(0), 'at least one note was not visible immediately')
  assert.ok(found.includes(1), 'at least one note was visible immediately')
})

test('a replica without lag shows a write immediately', async () => {
  const { found, finalCount } = await notes({ faults: [] })

  assert.ok(found.every((count) => count === 1))
  assert.equal(finalCount, NOTES)
})

test('a replica does not show uncommitted writes', async () => {
  const responses: string[] = []
  const workload: Scenario['workload'] = async (w) => {
    for (let n = 0; n < 5; n += 1) {
      responses.push((await w.request('notes', { path: `/inside/${n}` })).text)
    }
  }

  await notes({ faults: [], workload })

  assert.deepEqual(responses, ['0', '1', '2', '3', '4'])
})

test('a transaction on a replica sees later commits only under READ COMMITTED', async () => {
  const added: string[] = []
  const workload: Scenario['workload'] = async (w) => {
    for (const level of ['read-committed', 'repeatable-read'])
      added.push((await w.request('notes', { path: `/snapshot/${level}` })).text)
  }

  await notes({ faults: [], workload })

  assert.deepEqual(added, ['1', '0'])
})

test('a replica rejects writes', async () => {
  const { written } = await notes({ faults: [] })

  assert.equal(written, '25006')
})

test('replica lag is deterministic and appears in the fault coverage of the replica', async () => {
  const [one, other] = [await notes({}, 2), await notes({}, 2)]

  assert.equal(one.result.traceHash, other.result.traceHash)
  assert.deepEqual(one.found, other.found)
  const replicaCoverage = one.result.coverage.find(({ target }) => target === 'db:reader')
  assert.equal(replicaCoverage?.faults['replica-lag'], one.result.faultsFired['replica-lag'])
})

test('a replica of an unknown database is rejected with its name', async () => {
  const replicas = { reader: { of: 'note', lag: '1s' } } as const

  await assert.rejects(notes({ replicas }), (error) => {
    assert.ok(isHoldfastError(error, 'HF_CONFIG_INVALID'))
    assert.match(error.message, /'reader'.*'note'.*Valid databases: notes/)
    return true
  })
})
