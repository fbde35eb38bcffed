/**
 * Tests the production router and mover in the simulator: what belongs to a bucket survives moves
 * and reverts, with lost messages and with crashes of the service, the mover and the shards.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explain, simulate, type CheckContext, type SimulateOptions } from 'holdfast-dev/sim'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { parseReproToken, simulateEach } from '../../../packages/dev/src/sim/index.ts'
import { simulateEachFault } from '../../support/each-fault.ts'
import { byLevel, isFull } from '../../support/level.ts'
import {
  bank,
  bankScenario,
  createShardedBank,
  deposit,
  POISON,
  shardedBank,
} from './sharded/system.ts'

const busy = { ...bankScenario({ accounts: 3, deposits: 3 }), instances: { bank: 2 } }
const small = bankScenario({ accounts: 1, deposits: 2 })
const engine = { postgres: openPgliteMemory }

/** `test:extended` sets this to try more seeds and every crash. */
const SCALE = Number(process.env['SHARD_SIM_SCALE'] ?? 1)
const SEEDS = byLevel({ push: 1, full: 2 }) * SCALE

/** Returns every nth item, counted from the last. `test:extended` gets all of them. */
const sample = (items: readonly string[], nth: number): readonly string[] =>
  items.filter((_, index) => SCALE > 1 || (items.length - 1 - index) % nth === 0)

const hasLeftFirstShard = async ({ sql }: CheckContext, from: string): Promise<boolean> =>
  (await sql('bank/b', `select ${from}`)).length + (await sql('bank/c', `select ${from}`)).length >
  0

test('rows, responses, events, timers and workflows survive moves under all faults', async () => {
  const { violations, faultsFired } = await simulate(shardedBank, {
    ...busy,
    seeds: SEEDS,
    faultDuration: '8s',
  })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['shard-move'] ?? 0) > 0)
})

test('a retry after a lost response is served by the new shard', async () => {
  const { violations, faultsFired, unreached } = await simulate(shardedBank, {
    ...busy,
    seeds: Array.from({ length: SEEDS }, (_, index) => 2 * index + 1),
    faults: ['shard-move', 'shard-revert', 'response-loss'],
    sometimes: {
      'a response moves': async (context) => hasLeftFirstShard(context, 'from hf.inbox'),
      'a timer moves': async (context) =>
        hasLeftFirstShard(context, 'from hf.outbox where due_at > now()'),
      'a running workflow moves': async (context) =>
        hasLeftFirstShard(context, `from hf.job where run_id is not null and expires_at is null`),
    },
  })

  assert.deepEqual([violations, unreached], [[], []])
  assert.ok((faultsFired['response-loss'] ?? 0) > 0)
})

// On a push, `determinism.slow.test.ts` checks that seeds are repeatable.
if (isFull)
  test('a seed with moves is repeatable', async () => {
    const options: SimulateOptions = { ...small, seeds: [1], faults: ['shard-move'] }
    const [one, other] = [
      await simulate(shardedBank, options),
      await simulate(shardedBank, options),
    ]

    assert.ok((one.faultsFired['shard-move'] ?? 0) > 0)
    assert.equal(one.traceHash, other.traceHash)
  })

// On a push, `test/combined/simulation.slow.test.ts` crashes processes in a run with moves.
if (isFull)
  test('a move survives crashes of the service and its shards', async () => {
    const [idle] = await simulateEach(shardedBank, { ...small, ...engine, seeds: [1], plan: [] })
    const moves = idle?.injectionPoints.filter((name) => name.startsWith('shard-move:')) ?? []
    // A third of the way into the workload, a bucket has both data and traffic.
    const move = moves[Math.floor(moves.length / 3)] ?? assert.fail()

    const { violations, faultsFired, seeds, coverage } = await simulateEachFault(
      shardedBank,
      { ...small, plan: [move] },
      { matching: /^crash:/, runsMax: 7 * SCALE },
    )

    assert.deepEqual(violations, [])
    assert.ok((faultsFired['shard-move'] ?? 0) >= seeds - 1)
    const crashed = coverage
      .filter(({ faults }) => (faults['crash'] ?? 0) > 0)
      .map(({ target }) => target)
    for (const target of ['bank', 'db:bank']) assert.ok(crashed.includes(target), crashed.join())
  })

// On a push, `test/extensions/sharding/moves/held.pg.test.ts` kills and reverts the mover at each step.
if (isFull)
  test('a move finishes after a crash of the mover at each commit, or a revert at each step', async () => {
    const move = 'shard-move:bank#1'
    const run = async (...faults: string[]) => {
      const options = { ...small, ...engine, seeds: [1], plan: [move, ...faults] }
      const [result = assert.fail()] = await simulateEach(shardedBank, options)
      assert.deepEqual(result.violations, [])
      assert.deepEqual(result.faultsFired, [move, ...faults])
      return result.injectionPoints
    }

    const points = await run()
    const reverts = points.filter((name) => name.startsWith('shard-revert:'))
    const crashes = points.filter((name) => name.startsWith('crash:bank-mover'))

    assert.ok(reverts.length >= 4 && crashes.length >= 4)
    for (const crash of sample(crashes, 8)) await run(crash)
    for (const revert of sample(reverts, 3)) {
      const later = (await run(revert)).filter((name) => name.startsWith('crash:bank-reverter'))
      for (const crash of SCALE > 1 ? later : later.slice(3, 4)) await run(revert, crash)
    }
  })

test('a dead letter moves with its bucket and still blocks the events behind it', async () => {
  const { violations, unreached } = await simulate(createShardedBank(2), {
    seeds: [1],
    plan: ['shard-move:bank#3'],
    recoveryTimeout: '10s',
    allow: { errors: [{ operation: 'audit<bank.posted', error: /poisoned/ }] },
    workload: async (w) => {
      await deposit(w, { account: 'ada', id: POISON })
      await w.sleep('8s')
      await w.client(bank).deposit({ account: 'ada', id: 'behind' })
    },
    always: {
      'nothing overtakes it': async ({ sql }) =>
        (await sql('audit')`select from seen`).length === 0,
    },
    sometimes: {
      'it is dead before the move': async ({ sql }) =>
        (await sql('bank/a')`select from hf.waiting_event where status = 'parked'`).length > 0,
      'it moves': async (context) =>
        hasLeftFirstShard(context, `from hf.waiting_event where status = 'parked'`),
      'the event behind it is blocked there': async (context) =>
        hasLeftFirstShard(context, `from hf.waiting_event where status = 'blocked'`),
    },
  })

  assert.deepEqual(unreached, [])
  assert.deepEqual(
    violations.map(({ kind }) => kind),
    ['liveness'],
  )
  assert.match(
    violations[0]?.detail ?? '',
    /^bank>audit: 1 events dead-lettered after 2 attempts, .*poisoned.* trace \w+$/,
  )
})

// On a push, `explain.slow.test.ts` shrinks, explains and replays other kinds of fault.
if (isFull)
  test('a failure that needs a move is shrunk to that move, explained and replayed', async () => {
    const options: SimulateOptions = {
      ...small,
      seeds: [1, 3, 5],
      faults: ['shard-move', 'response-loss', 'delay'],
      always: {
        'nothing moves': async (context) => !(await hasLeftFirstShard(context, 'from accounts')),
      },
    }
    const [violation = assert.fail()] = (await simulate(shardedBank, options)).violations

    const { summary, token } = (await explain(shardedBank, options, violation)) ?? assert.fail()
    const { seed, onlyFaults, plan } = parseReproToken(token) ?? assert.fail()
    const replayed = await simulate(shardedBank, {
      ...options,
      seeds: [seed],
      onlyFaults,
      ...(plan && { plan }),
    })

    assert.match(summary[1], /needs 1 of .*: buckets of bank moved to another shard\.$/)
    assert.deepEqual(
      replayed.violations.map(({ check }) => check),
      ['nothing moves'],
    )
  })

test('the built-in checks find two owners, a wrong route and rows that were left behind', async () => {
  assert.deepEqual(
    await damage('bank/b', `update hf.shard_bucket set state = 'owned' where bucket = 1`),
    ['the shards a and b both accept bucket 1'],
  )
  assert.deepEqual(
    await damage('bank/a', `update hf.shard_route set shard = 'c' where bucket = 2`),
    ['shard a owns bucket 2, but the directory names c'],
  )
  const [leftover = ''] = await damage(
    'bank/c',
    `insert into accounts select 'ada', 0, 0 from set_config('holdfast.skip_row_fence', 'on', true)
     on conflict do nothing`,
  )
  assert.match(leftover, /^shard c has 1 rows of bucket \d in accounts$/)
})

/** Runs a statement on a shard behind the service's back, and returns what the simulator reports. */
async function damage(shard: string, statement: string): Promise<readonly string[]> {
  const { violations } = await simulate(shardedBank, {
    seeds: [1],
    faults: [],
    allow: { emptyWorkload: true },
    workload: async (w) => w.sleep('20s'),
    always: { 'damage the shard': async ({ sql }) => sql(shard, statement) },
  })
  return violations.map(({ detail }) => detail)
}
