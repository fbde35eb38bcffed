/**
 * Read replicas: who writes on the primary and reads there may read the past.
 *
 * Goal: the mistake of not finding one's own write is found, only where the scenario has a replica that
 * lags, and what was read is a past that really was. Method: a plain service adds notes, one after the
 * other, and looks for each on the replica at once.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { type Scenario, simulate, type SimulationResult } from 'holdfast-dev/sim'

const NOTES = 40

interface Seen {
  readonly result: SimulationResult
  /** For each note, in order: was it there, right after it was written? */
  readonly found: readonly number[]
  /** What the replica has once the world is well again. */
  readonly inTheEnd: unknown
  readonly written: unknown
}

async function notes(options: Partial<Scenario>, seed = 1): Promise<Seen> {
  const found: number[] = []
  let [inTheEnd, written]: unknown[] = []
  const result = await simulate(system('plain', { services: [] }), {
    seeds: [seed],
    faults: ['replica-lag'],
    replicas: { reader: { of: 'notes', lag: '1s' } },
    programs: {
      notes: {
        entry: new URL('plain/reader.ts', import.meta.url),
        schema: new URL('plain/notes.sql', import.meta.url),
        env: { DATABASE_URL: 'postgres://main/notes', READER_URL: 'postgres://reader/notes' },
      },
    },
    workload: async (w) => {
      const ask = async (path: string): Promise<unknown> =>
        (await w.request('notes', { path })).json()
      for (let n = 0; n < NOTES; n += 1) {
        // oxlint-disable-next-line no-await-in-loop -- one after another is the point.
        found.push(Number(await ask(`/add/${n}`)))
        // oxlint-disable-next-line no-await-in-loop -- as above.
        await w.sleep('50ms')
      }
      await w.sleep('2s')
      inTheEnd = await ask('/count')
      written = await ask('/write/x')
    },
    ...options,
  })
  assert.deepEqual(result.violations, [])
  return { result, found, inTheEnd, written }
}

test('R1, R3: a replica that lags misses the last writes, and has them all in the end', async () => {
  const { result, found } = await notes({})

  assert.ok((result.faultsFired['replica-lag'] ?? 0) > 0)
  assert.ok(found.includes(0), 'some note was not found at once')
  assert.ok(found.includes(1), 'some note was')
})

test('a replica that never lags shows what was written a moment ago', async () => {
  const { found, inTheEnd } = await notes({ faults: [] })

  assert.ok(found.every((count) => count === 1))
  assert.equal(inTheEnd, NOTES)
})

test('whoever has written and not committed reads on the replica what was there before', async () => {
  const answers: string[] = []
  const workload: Scenario['workload'] = async (w) => {
    for (let n = 0; n < 5; n += 1) {
      // oxlint-disable-next-line no-await-in-loop -- one after another is the point.
      answers.push((await w.request('notes', { path: `/inside/${n}` })).text)
    }
  }

  await notes({ faults: [], workload })

  assert.deepEqual(answers, ['0', '1', '2', '3', '4'])
})

test('R2: nothing can be written to a replica', async () => {
  const { written } = await notes({ faults: [] })

  assert.equal(written, '25006')
})

test('what a replica shows is the same in each run of a seed, and is listed among what struck it', async () => {
  const [one, other] = [await notes({}, 2), await notes({}, 2)]

  assert.equal(one.result.traceHash, other.result.traceHash)
  assert.deepEqual(one.found, other.found)
  const struck = one.result.coverage.find(({ target }) => target === 'db:reader')
  assert.equal(struck?.faults['replica-lag'], one.result.faultsFired['replica-lag'])
})

test('a replica of a database that nobody has is refused by name', async () => {
  const replicas = { reader: { of: 'note', lag: '1s' } } as const

  await assert.rejects(notes({ replicas }), (error) => {
    assert.ok(isHoldfastError(error, 'HF_CONFIG_INVALID'))
    assert.match(error.message, /'reader'.*'note'.*there are notes/)
    return true
  })
})
