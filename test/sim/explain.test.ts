/**
 * A violation is shrunk to what it needs, told in three sentences, and comes again from its token.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory as postgres } from '../../packages/dev/src/pglite/index.ts'
import { simulateExhaustively, parseReproToken } from '../../packages/dev/src/sim/index.ts'
import { explain, simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { system } from 'holdfast'
import { scenario as ofBank } from '../../examples/bank/bank.sim.ts'
import { bookWhatWasRead } from '../../examples/bank/booking.ts'
import { bankThat } from '../../examples/bank/service.ts'
import { bank, smallSystem } from './small-system.ts'

/** Clients that have begun. Each world begins with none. */
let intents = 0

/** Twenty clients who repeat a command without a key until they hear of it. */
const ticking: SimulateOptions = {
  seeds: 5,
  workload: async (world) => {
    intents = 0
    await world.concurrently(20, async () => {
      intents += 1
      for (let tries = 0; tries < 20; tries += 1) {
        const answer = await world
          .request('bank', { method: 'POST', path: '/tick', body: {}, deadline: '1s' })
          .catch(() => undefined)
        if (answer?.status === 200) return
      }
    })
  },
  always: {
    'one intent ticks at most once': async ({ sql }) => {
      const [row] = await sql(bank['~contract'])`select ticks from meter`
      return Number(row?.['ticks']) <= intents
    },
  },
}

test('a bug that needs one fault is shrunk to one fault and one client, and the edge is named', async () => {
  const options = { ...ticking, faults: ['request-loss', 'delay', 'duplicate', 'crash'] as const }
  const { violations } = await simulate(smallSystem, options)
  const richest = violations.toSorted((one, other) => other.faults.length - one.faults.length)[0]
  assert.ok(richest !== undefined && richest.faults.length > 3)

  const explained = await explain(smallSystem, options, richest)

  assert.ok(explained !== undefined)
  assert.deepEqual([explained.faults.length, explained.clients?.length], [1, 1])
  assert.match(explained.summary[0], /“one intent ticks at most once” failed after/)
  assert.match(explained.summary[1], /^The failure needs 1 of \d+ injected fault/)
  assert.match(explained.summary[2], /client>bank: bank handled the same POST \/tick request \d+ times/)
})

test('a token runs what it was made of', async () => {
  const options = { ...ticking, faults: ['duplicate', 'delay'] as const }
  const { violations } = await simulate(smallSystem, options)
  assert.ok(violations[0])
  const explained = await explain(smallSystem, options, violations[0])
  const repro = parseReproToken(explained?.token ?? '')
  assert.ok(repro !== undefined)

  const { seed, onlyFaults, plan, onlyClients } = repro
  const again = await simulate(smallSystem, {
    ...options,
    seeds: [seed],
    onlyFaults,
    ...(plan && { plan }),
    ...(onlyClients && { onlyClients }),
  })

  assert.deepEqual(again.violations[0]?.faults, explained?.faults)
})

test('a token of a planned fault runs it, however short it became', async () => {
  const repeated = {
    workload: async (world) => {
      const tick = () => world.request('bank', { method: 'POST', path: '/tick', body: {} })
      await tick().catch(async () => world.sleep('3s').then(tick))
    },
    always: {
      'it ticks once': async ({ sql }) =>
        (await sql(bank['~contract'])`select from meter where ticks > 1`).length === 0,
    },
  } satisfies SimulateOptions
  const everyCrash = { ...repeated, postgres, seeds: [1], kind: 'crash', runsMax: 9 } as const
  const { violations } = await simulateExhaustively(smallSystem, everyCrash)
  const [{ plan = [] } = {}] = violations
  assert.ok(violations[0])
  const { token = '' } = (await explain(smallSystem, { ...repeated, plan }, violations[0])) ?? {}
  const repro = parseReproToken(token)
  assert.ok(repro?.plan !== undefined)
  assert.match(token, /~\d/)

  const { seed, onlyFaults, plan: planned } = repro
  const options = { ...repeated, seeds: [seed], onlyFaults, plan: planned }
  const again = await simulate(smallSystem, options)

  assert.deepEqual(again.violations[0]?.faults, plan)
})

test('a lost update needs no fault, and few clients', async () => {
  const banking = system('banking', { services: [bankThat(bookWhatWasRead)] })
  const { violations } = await simulate(banking, { ...ofBank, seeds: [10], faults: [] })
  assert.ok(violations[0])

  const explained = await explain(banking, { ...ofBank, faults: [] }, violations[0])

  assert.deepEqual(explained?.faults, [])
  assert.ok((explained?.clients?.length ?? 99) <= 8, String(explained?.clients))
  assert.match(explained?.summary[1] ?? '', /so this is a race/)
  assert.match(explained?.summary[2] ?? '', /db:bank/)
})

test('what is not a token is refused', () => {
  for (const text of ['', '12', 'hf1', 'hf1.zz.none', 'hf2.1.none', 'hf1.1.abc']) {
    assert.equal(parseReproToken(text), undefined, text)
  }
  assert.deepEqual(parseReproToken('hf1.ff.none.c1-3_7'), {
    seed: 255,
    onlyFaults: [],
    plan: undefined,
    onlyClients: [1, 2, 3, 7],
    operationsMax: undefined,
    code: undefined,
  })
})
