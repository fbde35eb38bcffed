/**
 * Streams and projections of a sharded service in the simulator, with moves, reverts and crashes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SqlExecutor } from 'holdfast'
import { type Projection, projection } from 'holdfast/event-sourcing'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { byLevel, isFull } from '../../../support/level.ts'
import { findProtectedRun } from '../../../support/seeds.ts'
import { account, ledger, selectDifferences, shardedRelease, totals } from './ledger/system.ts'

/** `test:extended` sets this to try more seeds. */
const SCALE = Number(process.env['SHARD_SIM_SCALE'] ?? 1)

const workload: SimulateOptions['workload'] = (world) =>
  world.concurrently(3, async (client) => {
    const id = `a${client}`
    for (let n = 0; n < 6; n += 1) {
      const options = { idempotencyKey: `${client}-${n}` }
      const paid = await world.retryUntilResolved(() =>
        world.client(ledger).pay.outcome({ id, cents: 1, owner: null }, options),
      )
      const total = await world.client(ledger).total.outcome({ id })
      if (paid.kind === 'ok') assert.equal(paid.value, n + 1, 'the stream has every event')
      if (paid.kind === 'ok' && total.kind === 'ok' && total.value.version === 2)
        assert.equal(total.value.cents, paid.value, 'an inline projection is never stale')
      await world.sleep('300ms')
    }
  })

const scenario: SimulateOptions = {
  workload,
  instances: { ledger: 2 },
  faultDuration: '8s',
  sometimes: {
    'an event moves': async ({ sql }) =>
      (await sql('ledger/b', `select from hf.stream_event where origin <> 'b'`)).length +
        (await sql('ledger/a', `select from hf.stream_event where origin <> ''`)).length >
      0,
  },
  finally: Object.fromEntries(
    [1, 2].map((version) => [
      `version ${version} has applied each event once and in order`,
      async ({ sql }) => assert.deepEqual(await sql('ledger', selectDifferences(version)), []),
    ]),
  ),
}

const both = shardedRelease([totals(1, { batchSize: 2 }), totals(2, { mode: 'inline' })])

test('projections apply each event once through moves, reverts and crashes', async () => {
  await findProtectedRun(
    {
      recorded: 1,
      searchUpTo: byLevel({ push: 20, full: 2 * SCALE }),
      isReached: ({ unreached, faultsFired }) => unreached.length === 0 && 'crash' in faultsFired,
    },
    (seeds: readonly number[]) =>
      simulate(both, {
        ...scenario,
        seeds,
        faults: ['shard-move', 'shard-revert', 'crash', 'response-loss'],
      }),
  )
})

if (isFull)
  test('projections apply each event once under all faults', async () => {
    const { violations, faultsFired } = await simulate(both, { ...scenario, seeds: SCALE })

    assert.deepEqual(violations, [])
    assert.notDeepEqual(faultsFired, {})
  })

test('the rehearsal names a projection that writes the rows of another bucket', async () => {
  const sum: Projection<SqlExecutor> = projection('totals', {
    streams: [account],
    tables: ['total_v1'],
    apply: async ({ tx }) =>
      void (await tx.query(`insert into total_v1 values ('all', 0, '') on conflict do nothing`)),
  })

  const { violations } = await simulate(shardedRelease([sum]), { seeds: 1, faults: [], workload })

  assert.match(JSON.stringify(violations), /projection:totals@1.*wrote rows of total_v1 outside/)
})
