/** The pivot of a child also protects its parent, which undoes nothing once a descendant may have paid. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { workflow, type WorkflowSteps } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { latency } from '../../../examples/recipes/latency.ts'
import { byLevel } from '../../support/level.ts'

const ledger: string[] = []
const byId = { id: (id: string) => id }
let body: (w: WorkflowSteps) => Promise<unknown>

/** It sends its payment after 10 seconds, and has the response after 20, or after 15 if the account is closed. */
const transfer = workflow({
  ...byId,
  name: 'transfer',
  async run(w, id) {
    await w.sleep('review', '10s')
    const pay = async (): Promise<void> => {
      await latency(id === 'closed' ? 5_000 : 10_000)
      if (id === 'closed') w.abort('accountClosed')
      ledger.push('paid')
    }
    await w.step('pay', pay, { pivot: true })
    await w.sleep('settlement', '10s')
  },
})

const middle = workflow({
  ...byId,
  name: 'middle',
  run: (w, id) => w.child('transfer', transfer, id),
})

const payout = workflow({
  ...byId,
  name: 'payout',
  async run(w) {
    await w.transaction('debit', () => {}, { compensate: () => ledger.push('refunded') })
    return body(w)
  },
})

const app = await startTestSystem({ workflows: [payout, middle, transfer] })
after(() => app.stop())

async function start(given: typeof body): Promise<void> {
  await app.reset()
  ledger.length = 0
  body = given
  await app.workflows.start(payout, 'p1')
}

// The pivot of a grandchild reaches the parent through the child.
for (const child of byLevel({ push: [middle], full: [transfer, middle] }))
  for (const [account, delay, result, expected] of [
    ['ada', '5s', 'canceled', ['compensated', 'refunded']],
    ['ada', '13s', 'pending', ['completed', 'paid']],
    ['closed', '13s', 'pending', ['compensated', 'refunded']],
    ['ada', '25s', 'too-late', ['completed', 'paid']],
  ] as const)
    test(`a cancellation after ${delay} of a payout to '${account}' through '${child.name}' is ${result}`, async () => {
      await start((w) => w.child('transfer', child, account, { compensate: false }))
      await app.advance(delay)
      assert.equal(await app.workflows.cancel(payout, 'p1'), result)
      await app.advance('30s')

      assert.deepEqual([(await app.workflows.get(payout, 'p1'))?.status, ...ledger], expected)
    })

test('a batch that has partly paid is not refunded, and its failure reaches no `catch`', async () => {
  await start((w) =>
    w.fanOut('all', transfer, { items: ['ada', 'closed'] }).catch(() => ledger.push('caught')),
  )
  await app.advance('40s')

  assert.match(
    (await app.workflows.get(payout, 'p1'))?.error ?? '',
    /Other children have passed their pivots/,
  )
  assert.deepEqual(ledger, ['paid'])
})

test('Promise.allSettled says which payments were declined, and why', async () => {
  await start((w) => Promise.allSettled(['ada', 'closed'].map((id) => w.child(id, middle, id))))
  await app.advance('40s')

  const expected = [{ status: 'fulfilled' }, { reason: { code: 'accountClosed' } }]
  assert.partialDeepStrictEqual((await app.workflows.get(payout, 'p1'))?.result, expected)
  assert.deepEqual(ledger, ['paid'])
})

test('a child that has lost a race is stopped before its pivot, and parks its parent after it', async () => {
  await start((w) => Promise.race([w.child('transfer', middle, 'ada'), w.sleep('limit', '5s')]))
  await app.advance('40s')
  assert.deepEqual([(await app.workflows.get(payout, 'p1'))?.status, ...ledger], ['completed'])

  await start((w) => Promise.race([w.child('transfer', middle, 'ada'), w.sleep('limit', '25s')]))
  await assert.rejects(app.advance('40s'), /'transfer' has lost a race, but has passed a pivot/)
})

test('a sleep waits for the pivot that a descendant has in progress', async () => {
  await start((w) => Promise.race([w.child('transfer', middle, 'ada'), w.sleep('limit', '15s')]))
  await app.advance('40s')

  assert.deepEqual(
    [(await app.workflows.get(payout, 'p1'))?.status, ...ledger],
    ['completed', 'paid'],
  )
})

test('a fallback pays only once the child that has lost can no longer pay', async () => {
  const withFallback = (limit: '5s' | '25s') => async (w: WorkflowSteps) => {
    await Promise.race([w.child('transfer', middle, 'ada'), w.sleep('limit', limit)])
    await w.step('fallback', () => ledger.push('fallback'), { pivot: true })
    await w.sleep('settlement', '30s')
  }
  await start(withFallback('5s'))
  await app.advance('40s')
  assert.deepEqual(
    [(await app.workflows.get(payout, 'p1'))?.status, ...ledger],
    ['completed', 'fallback'],
  )

  await start(withFallback('25s'))
  await assert.rejects(app.advance('40s'), /has lost a race, but has passed a pivot/)
  assert.deepEqual(ledger, ['paid'])
})
