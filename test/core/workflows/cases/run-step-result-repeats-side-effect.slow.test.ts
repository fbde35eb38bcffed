/**
 * A step that returned the result of an SDK was retried, and sent 386 mails in a day without any fault.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { byId, database, shop, startShop } from '../kit.ts'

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
