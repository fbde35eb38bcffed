/**
 * Tests when the invariants of a scenario are evaluated, whether they read the database or state
 * recorded by the workload.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { bank, smallSystem, sleep } from './small-system.ts'

test('no invariant is evaluated before the workload starts, when its state is still from the previous run', async () => {
  let seen = 'stale state'
  const { violations, unreached } = await simulate(smallSystem, {
    seeds: 1,
    faults: [],
    workload: async (world) => {
      seen = ''
      await world.client(bank).deposit({ id: 'd', cents: 5 })
    },
    always: { 'the state is fresh': () => seen === '' },
    sometimes: { 'the state is stale': () => seen !== '' },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(unreached, ['the state is stale'])
})

test('a sometimes assertion can be satisfied by workload state at the end of the run', async () => {
  const responses: string[] = []
  const { unreached } = await simulate(smallSystem, {
    seeds: 1,
    faults: [],
    workload: async (world) => {
      await world.client(bank).deposit({ id: 'd', cents: 5 })
      await world.sleep('10s')
      responses.push('no')
    },
    sometimes: { 'a client is refused': () => responses.includes('no') },
  })

  assert.deepEqual(unreached, [])
})

test('an unsatisfied sometimes assertion reports the error that it threw, such as an unknown database', async () => {
  const { unreached, unreachedReasons } = await simulate(smallSystem, {
    seeds: 1,
    faults: [],
    workload: async (world) => world.client(bank).deposit({ id: 'd', cents: 5 }),
    sometimes: {
      'the bank has data': async ({ sql: read }) => (await read('banc')`select 1`).length > 0,
      'always false': () => false,
    },
  })

  assert.deepEqual(unreached, ['the bank has data', 'always false'])
  assert.deepEqual(Object.keys(unreachedReasons), ['the bank has data'])
  assert.match(unreachedReasons['the bank has data'] ?? '', /'banc'; use one of: bank, audit/)
})

test('checks-read-committed-rows: an open transaction in another database does not hide commits from the invariants', async () => {
  const archive = contract('archive', { copy: command({ input: z.object({}) }) })
  const migrations = new URL('./audit/migrations/', import.meta.url)
  const archiveService = service(archive, sql({ migrations }), {
    handlers: {
      copy: async ({ tx }) => {
        await tx.query(`insert into seen (id, cents) values ('all', 1)`)
        await sleep(8_000)
      },
    },
  })
  const tick = { method: 'POST', path: '/tick', body: {} }

  const { violations } = await simulate(
    system('both', { services: [...smallSystem.services, archiveService] }),
    {
      seeds: 1,
      faults: [],
      workload: async (world) => {
        const copied = world.client(archive, { deadline: '20s' }).copy.outcome({})
        await world.sleep('2s')
        await world.request('bank', tick)
        await world.sleep('1s')
        await world.request('bank', tick)
        await copied
      },
      always: {
        'the tick count is even': async ({ sql: read }) => {
          const [meter] = await read('bank')`select ticks from meter`
          return Number(meter?.['ticks']) % 2 === 0
        },
      },
    },
  )

  assert.equal(violations[0]?.check, 'the tick count is even')
})
