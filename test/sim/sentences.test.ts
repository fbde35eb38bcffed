/**
 * When the sentences of a scenario are looked at, whether they read SQL or what the load wrote down.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { bank, smallSystem, takes } from './small-system.ts'

test('no sentence is looked at before the load has begun: what it wrote down is that of the world before', async () => {
  let seen = 'something wrong'
  const { violations, unreached } = await simulate(smallSystem, {
    seeds: 1,
    faults: [],
    workload: async (world) => {
      seen = ''
      await world.client(bank).deposit({ id: 'd', cents: 5 })
    },
    always: { 'nobody sees anything wrong': () => seen === '' },
    sometimes: { 'somebody sees something wrong': () => seen !== '' },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(unreached, ['somebody sees something wrong'])
})

test('what should come to pass may be what the load wrote down, and be so only in the end', async () => {
  const heard: string[] = []
  const { unreached } = await simulate(smallSystem, {
    seeds: 1,
    faults: [],
    workload: async (world) => {
      await world.client(bank).deposit({ id: 'd', cents: 5 })
      await world.sleep('10s')
      heard.push('no')
    },
    sometimes: { 'somebody hears a no': () => heard.includes('no') },
  })

  assert.deepEqual(unreached, [])
})

test('of what never came to pass it is told why not, a database that nobody has among it', async () => {
  const { unreached, unreachedReasons } = await simulate(smallSystem, {
    seeds: 1,
    faults: [],
    workload: async (world) => world.client(bank).deposit({ id: 'd', cents: 5 }),
    sometimes: {
      'the bank is rich': async ({ sql: read }) => (await read('banc')`select 1`).length > 0,
      'it rains': () => false,
    },
  })

  assert.deepEqual(unreached, ['the bank is rich', 'it rains'])
  assert.deepEqual(Object.keys(unreachedReasons), ['the bank is rich'])
  assert.match(unreachedReasons['the bank is rich'] ?? '', /'banc'; use one of: bank, audit/)
})

test('C1: a transaction that stays open elsewhere hides nothing that is committed meanwhile', async () => {
  const archive = contract('archive', { copy: command({ input: z.object({}) }) })
  const migrations = new URL('./audit/migrations/', import.meta.url)
  const archiveService = service(archive, sql({ migrations }), {
    handlers: {
      copy: async ({ tx }) => {
        await tx.query(`insert into seen (id, cents) values ('all', 1)`)
        await takes(8_000)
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
        'it ticks twice at once': async ({ sql: read }) => {
          const [meter] = await read('bank')`select ticks from meter`
          return Number(meter?.['ticks']) % 2 === 0
        },
      },
    },
  )

  assert.equal(violations[0]?.check, 'it ticks twice at once')
})
