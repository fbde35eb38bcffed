/**
 * Tests that a violation is shrunk to a minimal case, summarized in three lines, and reproduced
 * from its repro token.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseReproToken } from '../../../packages/dev/src/sim/index.ts'
import { explain, simulate, type SimulateOptions, type SimulationResult } from 'holdfast-dev/sim'
import { system } from 'holdfast/services'
import { scenario as ofBank } from '../../../examples/bank/bank.sim.ts'
import { moveWithoutLock } from '../../../examples/bank/transfers.ts'
import { bank as bankContract } from '../../../examples/bank/contract.ts'
import { createBankService } from '../../../examples/bank/service.ts'
import { simulateEachFault } from '../../support/each-fault.ts'
import { findFailure } from '../../support/seeds.ts'
import { bank, smallSystem } from './small-system.ts'

/** The number of clients that have started in the current run. */
let intents = 0

/** Twenty clients that retry a command without an idempotency key until it succeeds. */
const retryingScenario: SimulateOptions = {
  seeds: 5,
  workload: async (world) => {
    intents = 0
    await world.concurrently(20, async () => {
      intents += 1
      for (let tries = 0; tries < 20; tries += 1) {
        const response = await world
          .request('bank', { method: 'POST', path: '/tick', body: {}, deadline: '1s' })
          .catch(() => undefined)
        if (response?.status === 200) return
      }
    })
  },
  always: {
    'each intent ticks at most once': async ({ sql }) => {
      const [row] = await sql(bank['~contract'])`select ticks from meter`
      return Number(row?.['ticks']) <= intents
    },
  },
}

const hasFaultsToShrink = ({ violations }: SimulationResult): boolean =>
  violations.some(({ faults }) => faults.length > 3)

test('a bug that needs one fault is shrunk to one fault and one client, and the summary names the handler', async () => {
  const options = {
    ...retryingScenario,
    faults: ['request-loss', 'delay', 'duplicate', 'crash'] as const,
  }
  const { violations } = await findFailure(
    { recorded: 7, searchUpTo: 10, isFailure: hasFaultsToShrink },
    (seeds: readonly number[]) => simulate(smallSystem, { ...options, seeds }),
  )
  const withMostFaults = violations.toSorted(
    (one, other) => other.faults.length - one.faults.length,
  )[0]
  assert.ok(withMostFaults !== undefined && withMostFaults.faults.length > 3)

  const explained = await explain(smallSystem, options, withMostFaults)

  assert.ok(explained !== undefined)
  assert.deepEqual([explained.faults.length, explained.clients?.length], [1, 1])
  assert.match(explained.summary[0], /“each intent ticks at most once” failed after/)
  assert.match(explained.summary[1], /^The failure needs 1 of \d+ injected fault/)
  assert.match(
    explained.summary[2],
    /Look at bank\.tick: it handled the same POST \/tick request (?:twice|\d+ times), without an idempotency key, and ran `update meter .*` \(sim\/small-system\.ts:\d+\) more than once/,
  )
})

test('a repro token replays the faults of the shrunk run', async () => {
  const options = { ...retryingScenario, faults: ['duplicate', 'delay'] as const }
  const { violations } = await findFailure({ recorded: 2, searchUpTo: 5 }, (seeds) =>
    simulate(smallSystem, { ...options, seeds }),
  )
  assert.ok(violations[0])
  const explained = await explain(smallSystem, options, violations[0])
  const repro = parseReproToken(explained?.token ?? '')
  assert.ok(repro !== undefined)

  const { seed, onlyFaults, plan, onlyClients } = repro
  const replayed = await simulate(smallSystem, {
    ...options,
    seeds: [seed],
    onlyFaults,
    ...(plan && { plan }),
    ...(onlyClients && { onlyClients }),
  })

  assert.deepEqual(replayed.violations[0]?.faults, explained?.faults)
})

test('a repro token replays a planned fault, even after shrinking has shortened its duration', async () => {
  const repeated = {
    workload: async (world) => {
      const tick = () => world.request('bank', { method: 'POST', path: '/tick', body: {} })
      await tick().catch(async () => world.sleep('3s').then(tick))
    },
    always: {
      'the meter ticks at most once': async ({ sql }) =>
        (await sql(bank['~contract'])`select from meter where ticks > 1`).length === 0,
    },
  } satisfies SimulateOptions
  const everyCrash = { matching: /^crash:/, runsMax: 9, stopsAtFailure: true }
  const { violations } = await simulateEachFault(smallSystem, repeated, everyCrash)
  const [{ plan = [] } = {}] = violations
  assert.ok(violations[0])
  const { token = '' } = (await explain(smallSystem, { ...repeated, plan }, violations[0])) ?? {}
  const repro = parseReproToken(token)
  assert.ok(repro?.plan !== undefined)
  assert.match(token, /~\d/)

  const { seed, onlyFaults, plan: planned } = repro
  const options = { ...repeated, seeds: [seed], onlyFaults, plan: planned }
  const replayed = await simulate(smallSystem, options)

  assert.deepEqual(replayed.violations[0]?.faults, plan)
})

test('a lost update reproduces with few clients and no faults', async () => {
  const banking = system('banking', { services: [createBankService(moveWithoutLock)] })
  // The bank's own workload is too long to be shrunk completely within the budget.
  const scenario: SimulateOptions = {
    always: ofBank.always ?? {},
    faults: [],
    workload: (w) =>
      w.concurrently(12, (n) =>
        w
          .client(bankContract)
          .transfer({ id: `t${n}`, source: 'ada', target: 'ben', cents: 1 + n }),
      ),
  }
  const { violations } = await findFailure({ recorded: 2, searchUpTo: 5 }, (seeds) =>
    simulate(banking, { ...scenario, seeds }),
  )
  assert.ok(violations[0])

  const explained = await explain(banking, scenario, violations[0])

  assert.deepEqual(explained?.faults, [])
  assert.ok((explained?.clients?.length ?? 99) <= 8, String(explained?.clients))
  assert.match(explained?.summary[1] ?? '', /so this is a race/)
  assert.match(
    explained?.summary[2] ?? '',
    /^Look at bank\.transfer: it ran a read of stream account 'ada' before another run of it committed an append to/,
  )
})

test('readToken parses a repro token and returns undefined for malformed input', () => {
  for (const text of ['', '12', 'hf1', 'hf1.zz.none', 'hf2.1.none', 'hf1.1.abc']) {
    assert.equal(parseReproToken(text), undefined, text)
  }
  assert.deepEqual(parseReproToken('hf1.ff.none.c1-3_7'), {
    seed: 255,
    onlyFaults: [],
    plan: undefined,
    onlyClients: [1, 2, 3, 7],
    operationsMax: undefined,
    database: 'pglite',
    code: undefined,
  })
})
