/**
 * One command repairs all runs that an outage has ended.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { Client } from 'pg'
import { byLevel } from '../../../support/level.ts'
import { quick, startRepairs, Vendor } from './rig.ts'

/** The status in which the outage leaves each kind of run. */
const SAFE = {
  failed: 'failed',
  undone: 'compensated',
  declined: 'compensated',
  lost: 'parked',
  paid: 'parked',
}
const UNSAFE = {
  aborted: 'compensated',
  canceled: 'compensated',
  once: 'parked',
  expired: 'parked',
  unstorable: 'parked',
}

const runsOf = (kinds: Record<string, string>) =>
  Object.entries(kinds).flatMap(([kind, status]) =>
    Array.from({ length: byLevel({ push: 2, full: 100 }) }, (_, n) => ({
      id: `${kind}-${n}`,
      kind,
      status,
    })),
  )

test('after an outage, one command continues every safe run, lists the others, and pays none twice', async () => {
  const vendor = new Vendor(/quote failed|debit undone|pay (declined|canceled)|mail paid/)
  const payout = workflow({
    ...quick,
    name: 'payout',
    async run(w, id) {
      const [kind = ''] = id.split('-')
      await w.step('quote', vendor.apply(`quote ${id}`))
      await w.step('debit', vendor.apply(`debit ${id}`), vendor.undo)
      await w.step(
        'pay',
        (context) => {
          if (kind === 'aborted' && vendor.down) w.abort('fraud')
          const hasKey = !['once', 'expired', 'unstorable'].includes(kind)
          const result = hasKey
            ? vendor.pay(`pay ${id}`)(context)
            : vendor.effects.push(`pay ${id}`)
          if (vendor.down && ['lost', 'once', 'expired'].includes(kind))
            throw new Error('no response')
          return kind === 'unstorable' ? 'x'.repeat(2 ** 20) : result
        },
        {
          pivot: true,
          ...(kind === 'once' && { retry: { maxAttempts: 1 } }),
          ...(kind === 'expired' && { keyRetention: '1ms' }),
        },
      )
      await w.step('mail', vendor.apply(`mail ${id}`))
    },
  })
  const [safe, unsafe] = [runsOf(SAFE), runsOf(UNSAFE)]
  await using app = await startRepairs([payout])
  for (const { id } of [...safe, ...unsafe]) await app.worker.workflows.start(payout, id)
  for (const { id, status } of [...safe, ...unsafe]) await app.until(payout, id, status)
  for (const { id, kind } of unsafe)
    if (kind === 'canceled') await app.worker.workflows.cancel(payout, id)
  vendor.down = undefined

  assert.match(
    await app.cli('workflows restart payout undone-0 --allow=compensated'),
    /debit runs again with a new[^]*Nothing was changed/,
  )
  const { count, skipped } = JSON.parse(
    await app.cli('workflows retry payout --all --allow=compensated --yes --json'),
  )

  assert.deepEqual(
    new Set(skipped.map(({ id }: { id: string }) => id)),
    new Set(unsafe.map(({ id }) => id)),
  )
  assert.equal(count, safe.length)
  await app.cli(
    'workflows retry payout --all --error=MiB --assume=succeeded --result=null --reason=sent --yes',
  )
  const finished = [...safe, ...unsafe.filter(({ kind }) => kind === 'unstorable')]
  for (const { id } of finished) await app.until(payout, id, 'completed')
  const expected = [...safe, ...unsafe].flatMap((run) => {
    const steps = finished.includes(run) ? 4 : run.status === 'parked' ? 3 : 1
    return ['quote', 'debit', 'pay', 'mail'].slice(0, steps).map((step) => `${step} ${run.id}`)
  })
  assert.deepEqual(vendor.effects.toSorted(), expected.toSorted())
})

test('a cancellation by filter also reaches the parked runs that are being offered to a worker', async () => {
  const broken = workflow({
    ...quick,
    name: 'broken',
    run: () => Promise.reject(new TypeError('a bug')),
  })
  const states = ['parked', 'ready', 'running']
  await using app = await startRepairs([broken])
  for (const id of states) await app.worker.workflows.start(broken, id)
  for (const id of states) await app.until(broken, id, 'parked')
  await app.worker.drain()
  const client = new Client(app.url)
  await client.connect()
  try {
    await client.query('update hf.job set status = run_id')
    await app.cli('workflows cancel broken --all --status=parked --yes')
    assert.equal(
      (await client.query('select from hf.job where cancel_reason is not null')).rowCount,
      3,
    )
  } finally {
    await client.end()
  }
})

test('one command repairs the failed children of completed batches, and pays none twice if it is repeated', async () => {
  const vendor = new Vendor(/[12]$/)
  const payout = workflow({
    ...quick,
    name: 'payout',
    run: async (w, id) =>
      id.endsWith('3') ? w.abort('fraud') : w.step('pay', vendor.pay(id), { pivot: true }),
    onCompensated() {},
  })
  const batch = workflow({
    ...quick,
    name: 'batch',
    run: (w, id) =>
      Promise.allSettled([0, 1, 2, 3].map((n) => w.child(`pay:${n}`, payout, `${id}${n}`))),
  })
  await using app = await startRepairs([payout, batch])
  for (const id of ['a', 'b']) await app.worker.workflows.start(batch, id)
  for (const id of ['a', 'b']) await app.until(batch, id, 'completed')
  vendor.down = undefined

  for (let round = 0; round < 2; round += 1) {
    const out = await app.cli(
      'workflows retry batch --all --status=completed --repeat=pay --allow=handled --yes',
    )
    assert.match(out, /a3, which was aborted/)
    for (const id of ['a', 'b']) await app.until(batch, id, 'completed')
    assert.deepEqual(vendor.effects.toSorted(), ['a0', 'a1', 'a2', 'b0', 'b1', 'b2'])
  }
})
