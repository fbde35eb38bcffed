/**
 * Tests reconciliation in simulation: with faults, with work in flight, and against a provider.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pagedRecords } from 'holdfast/reconciliation'
import { type CheckContext, simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { simulateEachFault } from '../../support/each-fault.ts'
import { byLevel } from '../../support/level.ts'
import {
  isInSync,
  isLost,
  listRepairs,
  lossScenario,
  put,
} from '../../support/reconciliation/scenario.ts'
import { createMirror, providerEdge, sourceEdge } from '../../support/reconciliation/system.ts'
import { assertProtected } from '../../support/seeds.ts'

test('with all faults, dropped items are repaired, and none twice', async () => {
  const result = await simulate(createMirror({ drops: isLost }), {
    ...lossScenario,
    seeds: byLevel({ push: 2, full: 8 }),
  })

  assertProtected(result, ['crash', 'db-connection-lost'])
})

test('repeated-repairs-share-a-key: a repair whose leader crashes is repeated with the same key', async () => {
  // This repair leaves the difference in place, so only its key keeps it from taking effect again.
  const scenario: SimulateOptions = {
    workload: async (w) => {
      await put(w, { id: 'lost', value: 'has no effect' })
      await w.sleep('3s')
    },
    eventually: {
      'the repair is known to be ineffective': async ({ sql }) =>
        (await sql('copy')`select 1 from hf.difference where state = 'ineffective'`).length > 0,
    },
    finally: {
      'it took effect once': async (context) =>
        assert.deepEqual(await listRepairs(context), ['lost']),
    },
  }

  const result = await simulateEachFault(createMirror({ drops: isLost }), scenario, {
    matching: /^crash:/,
    runsMax: 40,
  })

  assertProtected(result, ['crash'])
})

/** Each change takes 5 seconds to reach the copy. One item changes all the time. */
const inFlight: SimulateOptions = {
  seeds: 1,
  faults: [],
  workload: async (w) => {
    for (let n = 0; n < 20; n += 1) {
      await put(w, { id: `item${n}`, value: 'a', delayMs: 5_000 })
      await put(w, { id: 'busy', value: `v${n}`, delayMs: 5_000 })
      await w.sleep('1s')
    }
  },
  always: {
    'nothing is reported as drift': async ({ sql }) =>
      (await sql('copy')`select 1 from hf.difference where state <> 'suspected'`).length === 0,
    'nothing is repaired': async (context) => (await listRepairs(context)).length === 0,
  },
  sometimes: {
    'a comparison sees work in flight': async ({ sql }) =>
      (await sql('copy')`select 1 from hf.difference`).length > 0,
  },
  eventually: { 'the copy agrees with the source': isInSync },
}

test('drift-outlasts-the-grace-period (M22): work that is in flight for less than the grace period is not drift', async () => {
  const { violations } = await simulate(createMirror({ grace: '8s' }), inFlight)

  assert.deepEqual(violations, [])
})

test('M22: with a grace period that is too short, the same work is taken for drift', async () => {
  const { violations } = await simulate(createMirror({ grace: '1s' }), inFlight)

  assert.match(violations[0]?.check ?? '', /^nothing is/)
})

test('the copy is reconciled with a provider that only lists its items, in any order', async () => {
  const items = ['z', 'é', '😀', 'A', 'a', 'm', ''].map((id) => ({ id, value: `of ${id}` }))
  const expected = pagedRecords(providerEdge.list, {
    first: () => ({ offset: 0 }),
    next: (page, { offset }) => (page.items.length === 0 ? undefined : { offset: offset + 3 }),
    records: (page) => page.items.map(({ id, value }) => ({ key: id, value })),
  })
  const result = await simulate(createMirror({ expected, hasProvider: true }), {
    seeds: byLevel({ push: 1, full: 3 }),
    stubs: {
      provider: () => ({
        fetch: async ({ url }) => {
          const offset = Number(new URL(url).searchParams.get('offset'))
          return Response.json({ items: items.slice(offset, offset + 3) })
        },
      }),
    },
    workload: (w) => w.sleep('3s'),
    allow: { emptyWorkload: true },
    eventually: {
      // This also shows that the digests in TypeScript and in SQL lead to the same partitions.
      'every item is repaired once, and no difference remains': async (context) =>
        (await listRepairs(context)).length === items.length &&
        (await context.sql('copy')`select 1 from hf.difference`).length === 0,
    },
  })

  assertProtected(result, ['crash'])
})

async function hasFailed({ sql }: CheckContext, reason: string): Promise<boolean> {
  const [row] = await sql('copy')`select detail from hf.reconciliation where outcome = 'failed'`
  return String(row?.['detail']).includes(reason)
}

/** A provider that never responds to its first request. */
function hangOnce(): { readonly fetch: () => Promise<Response> } {
  const responses = [new Promise<Response>(() => {})]
  return { fetch: async () => responses.pop() ?? Response.json({ items: [] }) }
}

test('calls-end-before-comparison-timeout: a comparison that exceeds its timeout has an age, and is reported as failed', async () => {
  const expected = pagedRecords(providerEdge.list, {
    first: () => ({ offset: 0 }),
    next: () => undefined,
    records: () => [],
  })
  const { violations } = await simulate(
    createMirror({ expected, hasProvider: true, timeout: '5s' }),
    {
      seeds: 1,
      faults: [],
      stubs: { provider: hangOnce },
      workload: (w) => w.sleep('8s'),
      allow: { emptyWorkload: true },
      sometimes: {
        'the first attempt is recorded before it ends': async ({ sql }) =>
          (await sql('copy')`select from hf.reconciliation where outcome is null`).length > 0,
        'it has failed': (context) => hasFailed(context, 'within its timeout'),
      },
    },
  )

  assert.deepEqual(violations, [])
})

test('degraded-response-fails-comparison: the fallback of a listing is not taken for its records', async () => {
  const expected = pagedRecords(sourceEdge.list, {
    first: () => ({ offset: 0 }),
    next: () => undefined,
    records: (page) => page.items.map(({ id, value }) => ({ key: id, value })),
  })
  const { violations } = await simulate(createMirror({ expected, hasProvider: true }), {
    seeds: 1,
    faults: [],
    stubs: { provider: () => ({ fetch: async () => new Response(null, { status: 503 }) }) },
    workload: async (w) => {
      await put(w, { id: 'kept', value: 'a' })
      await w.sleep('10s')
    },
    finally: {
      'nothing is deleted': async (context) => assert.deepEqual(await listRepairs(context), []),
      'it has failed': async (context) => assert.ok(await hasFailed(context, 'fallback')),
    },
  })

  assert.deepEqual(violations, [])
})
