/**
 * What a run does with the end of a step: an abort, a result, a repeated event, and a failure that is awaited late.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { workflow } from 'holdfast'
import { z } from 'zod'
import { NODE_FLAGS } from '../../support/node-options.ts'
import { byId, database, log, shop, startShop } from './kit.ts'

const payment = workflow(shop, database, {
  ...byId,
  name: 'payment',
  async run(w, { id }) {
    const cents = await w.step('quote', () => (id === 'cheap' ? 30 : 80))
    await w.transaction(
      'pay',
      async ({ tx, emit }) => {
        await log(tx, `debit ${id}`)
        emit.paid({ id })
        if (cents > 50) w.abort('insufficient')
      },
      { pivot: true },
    )
  },
})

test('an abort inside a pivot transaction rolls back its writes and its events', async () => {
  await using app = await startShop({ workflows: [payment] })
  for (const id of ['cheap', 'expensive'])
    await app.handle((workflows) => workflows.start(payment, { id }))
  await app.settle()

  const runs = await app.handle((workflows) => workflows.list(payment))
  assert.partialDeepStrictEqual(
    runs?.items.toSorted((a, b) => a.id.localeCompare(b.id)),
    [
      { id: 'cheap', status: 'completed' },
      { id: 'expensive', status: 'compensated', failure: { code: 'insufficient' } },
    ],
  )
  assert.deepEqual(await app.lines(), ['debit cheap'])
  assert.deepEqual(app.events(shop.paid), [{ id: 'cheap' }])
})

test('an abort that is not returned stops the run in a transaction, a step and the function', async () => {
  const paid: string[] = []
  const payout = workflow(shop, database, {
    ...byId,
    name: 'payout',
    async run(w, { id }) {
      await w.transaction('checkLimit', () => {
        if (id === 'transaction') w.abort('overLimit')
      })
      await w.step('checkFraud', async () => {
        if (id === 'step') w.abort('fraud')
      })
      if (id === 'function') w.abort('blocked')
      await w.step('pay', () => paid.push(id), { pivot: true })
    },
  })
  await using app = await startShop({ workflows: [payout] })
  for (const id of ['function', 'honest', 'step', 'transaction'])
    await app.handle((workflows) => workflows.start(payout, { id }))
  await app.settle()

  assert.deepEqual(paid, ['honest'])
  const runs = await app.handle((workflows) => workflows.list(payout))
  assert.deepEqual(
    runs?.items
      .toSorted((a, b) => a.id.localeCompare(b.id))
      .map(({ status, failure }) => failure?.code ?? status),
    ['blocked', 'completed', 'fraud', 'overLimit'],
  )
})

test("a step that returns an SDK's result sends one mail, and does not change the input", async () => {
  let sent = 0
  const sendMail = async () => ({ id: `mail_${(sent += 1)}`, object: 'mail' })
  const order = workflow(shop, database, {
    ...byId,
    name: 'order',
    async run(w, input) {
      const mail = await w.step('mail', () => sendMail())
      return [input.id, mail.id]
    },
  })
  await using app = await startShop({ workflows: [order] })
  await app.handle((workflows) => workflows.start(order, { id: 'a' }))
  await app.advance('25h')

  assert.equal(sent, 1)
  const run = await app.handle((workflows) => workflows.get(order, 'a'))
  assert.deepEqual(run?.result, ['a', 'mail_1'])
})

test('two approvals of one proposal execute one action', async () => {
  const seen: string[] = []
  const refunds = workflow(shop, database, {
    ...byId,
    name: 'refunds',
    events: { allowed: z.object({ turn: z.int() }) },
    async run(w) {
      for (let turn = 0; turn < 9; turn += 1) {
        await w.step(`propose:${turn}`, () => seen.push(`propose ${turn}`))
        const approval = await w.wait(`person:${turn}`, 'allowed', {
          timeout: '1h',
          match: ({ payload }) => payload.turn === turn,
        })
        if (approval === undefined) return
        await w.step(`execute:${turn}`, () => seen.push(`execute ${turn}`))
      }
    },
  })
  await using app = await startShop({ workflows: [refunds] })
  const allow = (turn: number) =>
    app.handle((workflows) => workflows.send(refunds, 'a', 'allowed', { turn }))
  await app.handle((workflows) => workflows.start(refunds, { id: 'a' }))
  await app.settle()

  await allow(0)
  await allow(0)
  await app.settle()
  assert.deepEqual(seen.splice(0), ['propose 0', 'execute 0', 'propose 1'])

  await allow(1)
  await app.settle()
  assert.deepEqual(seen, ['execute 1', 'propose 2'])
})

test("a helper that is awaited late ends no process, but the application's own rejection still does", () => {
  const script = fileURLToPath(new URL('./late-await.ts', import.meta.url))
  const { stdout, stderr, status } = spawnSync(process.execPath, [...NODE_FLAGS, script], {
    encoding: 'utf8',
  })

  assert.match(
    stdout,
    /^full\n.*threw TypeError: a bug.*\n.*has failed, but it is not awaited.*\n$/,
    stderr,
  )
  assert.match(stderr, /from the application/)
  assert.equal(status, 1)
})
