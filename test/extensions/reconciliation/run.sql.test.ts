/**
 * Tests single comparisons, without a leader election or a network. The tests move the stored times
 * instead of waiting.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { command, contract, edge, query, service, system } from 'holdfast/services'
import { pagedRecords, reconcile, repairWith, selectRecords } from 'holdfast/reconciliation'
import { z } from 'zod'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { createLeaseStore } from '../../../src/core/db/leases/lease.ts'
import { leaseNameOf } from '../../../src/core/db/leases/fence.ts'
import { withReconciliationHandler } from '../../../src/extensions/reconciliation/run.ts'
import { requestComparison } from '../../../src/extensions/reconciliation/status.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { engines } from '../../support/databases.ts'
import { createTestContext, manualWorld } from '../../support/event-world.ts'
import { noDatabase } from '../../support/manual-services.ts'

const Side = z.object({ side: z.enum(['expected', 'actual']) })
const Key = z.object({ key: z.string() })
const owner = contract(
  'owner',
  {
    list: query({ input: Side, output: z.string() }),
    correct: command({ input: Key, idempotencyKey: 'from-caller' }),
  },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)
const toOwner = edge(owner, { deadline: '1s', only: 'all' })
const principal = { id: 'reconciliation', tenant: 'acme' }

/** Each side has one record, whose value is the response to `list`. */
const listing = (side: 'expected' | 'actual') =>
  pagedRecords(toOwner.list, {
    first: () => ({ side }),
    next: () => undefined,
    records: (value) => [{ key: 'k', value }],
  })

const checker = service(contract('checker', {}), noDatabase, {
  uses: [toOwner],
  handlers: {},
  reconciliations: ['items', 'others'].map((name) =>
    reconcile(name, {
      expected: listing('expected'),
      actual: listing('actual'),
      every: '1h',
      grace: '30m',
      repairs: [repairWith(toOwner.correct, ({ key }) => ({ key }), { principal })],
    }),
  ),
})
const ownerService = service(owner, noDatabase, { handlers: { list: () => '', correct() {} } })
const running = {
  service: checker,
  system: system('checked', { services: [checker, ownerService] }),
}

/** The values of both sides, and code that runs while a side is read. */
interface Comparison {
  readonly name?: string
  readonly expected?: string
  readonly actual?: string
  readonly onRead?: () => Promise<unknown>
}

for (const engine of engines) {
  const world = manualWorld()
  const database = openDatabase(await engine.fresh(), world)
  await migrate(database, [], ALL_FEATURES)
  after(() => database.close())
  const context = createTestContext(running, { world, database })
  const term = { holder: 'test', ttlMs: 600_000 }
  const leases = createLeaseStore({ database, clock: world.clock, ...term })
  /** The principal of each repair that was called. */
  let repairs: unknown[] = []

  /** Runs one round of a reconciliation's leader, which compares if that is due. */
  const runRound = async ({ name = 'items', onRead, ...values }: Comparison = {}) => {
    const leader = checker.leaders.find(({ reconciliation }) => reconciliation?.name === name)
    assert.ok(leader)
    const [held] = await leases.acquire([leaseNameOf(leader.name)])
    const outcome = async (
      operation: unknown,
      { side }: z.infer<typeof Side>,
      options: { readonly principal?: unknown },
    ) => {
      if (operation === toOwner.correct) repairs.push(options.principal)
      else await onRead?.()
      return { kind: 'ok', value: values[side] ?? side }
    }
    const round = {
      call: { outcome },
      lease: { ...term, name: leader.name, token: held?.token },
      signal: new AbortController().signal,
      log: { warn() {}, error() {} },
    }
    // A reconciliation uses only these members of the context.
    await withReconciliationHandler(leader, context).handler.prepare?.(round as never)
  }

  /** Makes everything an hour older, so the grace period has passed and a comparison is due. */
  const age = async (): Promise<void> => {
    await database.query(`update hf.difference set found_at = found_at - interval '1 hour'`)
    await database.query(
      `update hf.reconciliation set finished_at = finished_at - interval '1 hour'`,
    )
  }

  const column = async (text: string): Promise<unknown[]> =>
    (await database.query(text)).rows.map((row) => Object.values(row)[0])

  describe(`a comparison on ${engine.name}`, () => {
    beforeEach(async () => {
      repairs = []
      await database.query('truncate hf.reconciliation, hf.difference')
    })

    test('a repair is called for its declared principal', async () => {
      await runRound()
      await age()
      await runRound()

      assert.deepEqual(repairs, [principal])
    })

    test('drift-outlasts-the-grace-period: a change on either side restarts the grace period', async () => {
      for (const values of [{}, { actual: 'x' }, { expected: 'y', actual: 'x' }]) {
        await runRound(values)
        await age()

        assert.deepEqual(await column('select state from hf.difference'), ['suspected'])
      }
    })

    test('a requested dry run that fails is repeated as a dry run', async () => {
      await runRound()
      await requestComparison(database, 'items', { dryRun: true })
      await runRound({ onRead: () => Promise.reject(new Error('the owner is down')) })
      assert.deepEqual(await column('select outcome from hf.reconciliation'), ['failed'])

      await age()
      await runRound()

      assert.deepEqual(await column('select state from hf.difference'), ['confirmed'])
      assert.deepEqual(repairs, [])
    })

    test('a request that arrives during a comparison causes another one', async () => {
      await runRound({ onRead: () => requestComparison(database, 'items', {}) })
      await runRound({ actual: 'later' })
      await runRound({ actual: 'not due' })

      assert.deepEqual(await column('select actual from hf.difference'), [['later']])
    })

    test('a leader that has lost its lease stores no result', async () => {
      const round = runRound({
        onRead: () => database.query(`update hf.lease set expires_at = 'epoch'`),
      })

      await assert.rejects(round, { code: 'HF_LEASE_LOST' })

      assert.deepEqual(await column('select key from hf.difference'), [])
    })

    test('two reconciliations keep their own differences', async () => {
      await runRound()
      await runRound({ name: 'others' })

      const names = await column('select reconciliation from hf.difference order by 1')
      assert.deepEqual(names, ['items', 'others'])
    })

    test('pages-leave-no-gaps: no page ends between two rows with the same key', async () => {
      // A page has 1,000 records, and the key 1000 occurs twice.
      const handler = selectRecords(
        'select least(n, 1000) as key, n as value from generate_series(1, 1001) as n',
      )
      const partitions = Array.from({ length: 4_096 }, (_, partition) => partition)
      const request = {
        input: { asOf: '2020-01-01', after: null, partitions },
        '~executor': database,
        projections: { version: async () => 1 },
      }

      const { records, next } = await handler(request)

      assert.deepEqual([records.length, next], [1_001, '1000'])
    })
  })
}
