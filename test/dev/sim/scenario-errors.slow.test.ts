/**
 * Tests that an invalid scenario or a program that makes no progress is never reported as a passing
 * run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, external, query, system } from 'holdfast/services'
import { type CustomServer, simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { bank, smallSystem, sleep } from './small-system.ts'

const stripe = contract('stripe', {
  look: query({ input: z.object({}), output: z.object({}), http: { route: 'GET /look' } }),
})
const withStripe = system('small', { services: smallSystem.services, external: [external(stripe)] })
const emptyServer: CustomServer = () => ({ fetch: () => new Response() })

test('a stub that throws at startup is reported with its error', async () => {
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

test('a custom server for an unknown service is rejected, because it would never run', async () => {
  const options = { seeds: 1, stubs: { strpie: emptyServer }, workload: () => {} }

  await assert.rejects(simulate(withStripe, options), /`stubs.strpie` does not name an external/)
})

test('a program that polls with setImmediate is reported as stalled, because simulated time does not advance', async () => {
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
  void sleep(5).then(() => ready.add('all'))
  while (ready.size === 0) await new Promise((resolve) => setImmediate(resolve))
}

test('a workload that does not await its clients ends when they finish', async () => {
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
      'every client makes its deposit': async ({ sql }) => {
        assert.equal((await sql('bank')`select id from deposit`).length, 3)
      },
    },
  })

  assert.deepEqual(violations, [])
})

const misspelled: Readonly<Record<string, readonly [options: object, pattern: RegExp]>> = {
  option: [{ final: { 'never runs': () => false } }, /'final'.*always, .*finally/],
  fault: [{ faults: ['crashes'] }, /'crashes'.*loss, .*crash/],
}

for (const [name, [options, pattern]] of Object.entries(misspelled)) {
  test(`a misspelled ${name} is rejected instead of ignored`, async () => {
    const scenario: Omit<SimulateOptions, 'seeds'> = { workload: () => {}, ...options }

    await assert.rejects(simulate(smallSystem, { seeds: 1, ...scenario }), {
      code: 'HF_CONFIG_INVALID',
      message: pattern,
    })
  })
}
