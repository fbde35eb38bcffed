/** Tests what an override does to the others of its target. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { job } from 'holdfast'
import { describeLimits } from '../../../../src/core/runtime/active-overrides.ts'
import { openStoredWork } from '../../../console/stored-work.ts'

const target = 'worker#sync'

async function open(t: TestContext) {
  const { start, operate, database } = await openStoredWork(t, 'sync')
  const sync = job({ name: 'sync', run() {} })
  const { jobs } = await start({ jobs: [sync] })
  const list = async () => (await operate('overrides.list', {})).overrides
  return {
    list,
    override: (given: Parameters<typeof jobs.override>[1]) => jobs.override(sync, given),
    overview: () => jobs.overview(sync),
    set: (given: object) => operate('overrides.set', { target, ...given }),
    clear: (given: object = {}) => operate('overrides.clear', { target, ...given }),
    assertInForce: async (...expected: string[]): Promise<void> => {
      assert.deepEqual((await list()).map(describeLimits).toSorted(), expected)
    },
    /** Lets time pass, and makes a change, which deletes the changes that are past their retention. */
    age: async (interval: string): Promise<void> => {
      await database.query(
        `update hf.override
         set starts_at = starts_at - $1::interval,
           ends_at = case when ends_at < '9000-01-01' then ends_at - $1::interval else ends_at end`,
        [interval],
      )
      await operate('overrides.set', { target, tenant: 'other', pause: true })
      await operate('overrides.clear', { target, tenant: 'other' })
    },
  }
}

test('a lasting limit and a lasting pause outlive temporary ones, and the cleanup of those', async (t) => {
  const { override, overview, set, assertInForce, age } = await open(t)
  await override({ concurrency: 2 })
  await override({ pause: true })
  await set({ concurrency: 1, for: '10m' })
  await set({ pause: true, for: '10m' })
  assert.equal((await overview()).limits.concurrency, 1)

  for (const interval of ['1 hour', '2 days', '1 year']) {
    await age(interval)
    await assertInForce('concurrency 2', 'paused')
  }
})

test('a lasting limit keeps a temporary one until that expires', async (t) => {
  const { override, set, assertInForce, age } = await open(t)
  await set({ concurrency: 1, for: '10m' })
  await override({ concurrency: 5 })
  await override({ concurrency: 6 })
  await assertInForce('concurrency 1', 'concurrency 6')

  await age('1 year')
  await assertInForce('concurrency 6')
})

test('a call changes only the limits that it names, even beside another call', async (t) => {
  const { override, assertInForce } = await open(t)
  await Promise.all([override({ concurrency: 2 }), override({ rate: 5 })])
  await assertInForce('concurrency 2, rate 5/s')
  await override({ rate: null })
  await assertInForce('concurrency 2')
  await override({ concurrency: null, rate: 3 })
  await assertInForce('rate 3/s')
})

test('a temporary limit replaces another only if it raises that limit or lasts as long', async (t) => {
  const { set, assertInForce, age } = await open(t)
  await set({ concurrency: 2, rate: 5, for: '1h' })
  await set({ concurrency: 1, for: '10m' })
  await age('20 minutes')
  await assertInForce('concurrency 2, rate 5/s')

  await set({ concurrency: 4, for: '10m' })
  await assertInForce('concurrency 4', 'rate 5/s')
  await set({ rate: 1, for: '2h' })
  await assertInForce('concurrency 4', 'rate 1/s')
})

test('clearing ends temporary overrides before a lasting one, and can select a limit or an override', async (t) => {
  const { override, set, clear, list, assertInForce } = await open(t)
  await override({ concurrency: 2, rate: 5 })
  await set({ concurrency: 1, for: '10m' })
  assert.match(
    (await clear()).notes.join(' '),
    /keeps 'concurrency 2, rate 5\/s' by the application/,
  )
  assert.match((await clear({ only: 'rate' })).notes.join(' '), /clears 'rate 5\/s'/)
  await assertInForce('concurrency 2')

  const id = (await list())[0]?.id
  await set({ concurrency: 1, for: '10m' })
  await clear({ id })
  await assert.rejects(clear({ id }), /has already ended or changed/)
  await assertInForce('concurrency 1')
  await override(null)
  await assertInForce()
})
