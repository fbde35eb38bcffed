/** Tests that a projection which is slow or crashes its process does not stop other work. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HandlerExecutor } from 'holdfast'
import { type Projection, projection } from 'holdfast/event-sourcing'
import { Projector } from '../../../../src/extensions/event-sourcing/projections/projector.ts'
import { retryProjection } from '../../../../src/extensions/event-sourcing/projections/operations.ts'
import { account, release, totals } from './ledger/system.ts'
import { Rig } from './rig.ts'

test('a slow projection does not delay another one', async () => {
  await using rig = await Rig.create()
  const gate = Promise.withResolvers<void>()
  let attempts = 0
  const onEvent = (): Promise<void> => {
    attempts += 1
    return gate.promise
  }
  const instance = await rig.start(release([totals(1), totals(2, { onEvent })]))

  await instance.pay('a')
  await instance.caughtUp(1).finally(gate.resolve)
  await instance.caughtUp(2)

  assert.deepEqual([attempts, rig.errors], [1, []])
})

test('repeated-crashes-park-the-projection: an event that crashes the process is found and parked, and a retry resumes', async () => {
  await using rig = await Rig.create()
  const writer = await rig.start(release([]))
  await rig.register(totals(1))
  for (const id of ['a', 'b', 'bad', 'c']) await writer.pay(id)
  /** Runs a new process until it crashes or has nothing to do. Returns true if it crashed. */
  const runProcess = async (): Promise<boolean> => {
    const crashed = Promise.withResolvers<true>()
    const onEvent = ({ streamId }: { readonly streamId: string }): unknown =>
      streamId === 'bad' && new Promise(() => crashed.resolve(true))
    const projector = new Projector(writer.context, totals(1, { onEvent }))
    const catchUp = async (): Promise<false> => {
      while ((await projector.runBatch()) === 'more');
      return false
    }
    // The transaction of a crashed process fails at its timeout, when the test has ended.
    const hasCrashed = await Promise.race([crashed.promise, catchUp().catch(() => false)])
    await rig.rows(`select pg_terminate_backend(pid, 5000) from pg_stat_activity
      where datname = current_database() and state = 'idle in transaction'`)
    return hasCrashed
  }

  let crashes = 0
  for (; await runProcess(); crashes += 1)
    await rig.rows('update hf.projection set retry_at = null')
  const [parked] = await rig.rows('select last_error from hf.projection')
  const applied = await rig.rows('select id from total_v1 order by id')
  await retryProjection(rig.database, totals(1))
  const fixed = new Projector(writer.context, totals(1))
  while ((await fixed.runBatch()) === 'more');

  assert.deepEqual([crashes, applied], [5, [{ id: 'a' }, { id: 'b' }]])
  assert.match(
    String(parked?.['last_error']),
    /parked for an hour.* 4 times in a row .* the event /,
  )
  assert.equal(rig.errors.length, 1)
  await rig.assertExact(1)
})

test('a deferred statement that fails is reported with its event and its line', async () => {
  await using rig = await Rig.create()
  const writer = await rig.start(release([]))
  const broken: Projection<HandlerExecutor> = projection('totals', {
    streams: [account],
    tables: ['total_v1'],
    apply: ({ tx }) => tx.defer('select 1 / 0'),
  })
  await rig.register(broken)
  await writer.pay('a')

  await new Projector(writer.context, broken).runBatch().catch(() => undefined)

  const [row] = await rig.rows('select last_error from hf.projection')
  assert.match(
    String(row?.['last_error']),
    /the event .* deferred at .*isolation\.pg\.test\.ts:\d+/,
  )
})
