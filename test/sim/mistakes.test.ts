/**
 * Mistakes of a scenario, and programs that never get anywhere: none may pass for a world in which all is well.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, external, query, system } from 'holdfast'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { bank, smallSystem, takes } from './small-system.ts'

const stripe = contract('stripe', {
  look: query({ input: z.object({}), output: z.object({}), http: { route: 'GET /look' } }),
})
const withStripe = system('small', { services: smallSystem.services, external: [external(stripe)] })

test('a foreign program that throws when it starts is reported, with what it threw', async () => {
  const { violations } = await simulate(withStripe, {
    seeds: 1,
    stubs: {
      stripe: () => {
        throw new Error('no key')
      },
    },
    workload: () => {},
  })

  assert.equal(violations[0]?.kind, 'start')
  assert.match(violations[0]?.detail ?? '', /^stripe is down: exited: Error: no key/)
})

test('a program that waits turn by turn for what takes time is named: none passes between two turns', async () => {
  const { violations } = await simulate(withStripe, {
    seeds: 1,
    stubs: {
      stripe: () => {
        void untilReady()
        return { fetch: () => new Response() }
      },
    },
    workload: () => {},
  })

  assert.equal(violations[0]?.check, 'stripe has no uncaught errors')
  assert.match(violations[0]?.detail ?? '', /HF_SIM_STALLED.*setImmediate/)
})

async function untilReady(): Promise<void> {
  const ready = new Set<string>()
  void takes(5).then(() => ready.add('all'))
  // oxlint-disable-next-line no-await-in-loop -- the mistake that is shown.
  while (ready.size === 0) await new Promise((resolve) => setImmediate(resolve))
}

test('a load that is not awaited is over when its clients are', async () => {
  const { violations } = await simulate(smallSystem, {
    seeds: 1,
    faults: [],
    workload: (world) => {
      void world.concurrently(3, async (index) => {
        await world.sleep(`${10 + index}s`)
        await world.client(bank).deposit({ id: `d${index}`, cents: 5 })
      })
    },
    finally: {
      'all of them deposit': async ({ sql }) => {
        assert.equal((await sql('bank')`select id from deposit`).length, 3)
      },
    },
  })

  assert.deepEqual(violations, [])
})

const misspelt: Readonly<Record<string, readonly [options: object, told: RegExp]>> = {
  option: [{ final: { 'all is well': () => false } }, /'final'.*always, .*finally/],
  fault: [{ faults: ['crashes'] }, /'crashes'.*loss, .*crash/],
}

for (const [name, [options, told]] of Object.entries(misspelt)) {
  test(`what is misspelt is refused, and not left out: ${name}`, async () => {
    const given: Omit<SimulateOptions, 'seeds'> = { workload: () => {}, ...options }

    await assert.rejects(simulate(smallSystem, { seeds: 1, ...given }), {
      code: 'HF_CONFIG_INVALID',
      message: told,
    })
  })
}
