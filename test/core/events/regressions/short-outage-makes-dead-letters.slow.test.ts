/**
 * Whether events survived five minutes of a broken handler depended on their number, and on unrelated events.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'

const Order = z.object({ id: z.string(), wantsMail: z.boolean() })
const shop = contract('shop', {
  place: command({ input: Order }),
  placed: event({ payload: Order, orderingKey: ({ id }) => id }),
})

let isBroken = false
const sent: string[] = []
const declared = service(shop, sql({ migrations: new URL('./', import.meta.url) }), {
  handlers: { place: ({ input, emit }) => emit.placed(input) },
  subscriptions: [
    subscribe(shop.placed, ({ event: { id, wantsMail } }) => {
      if (!wantsMail) return
      if (isBroken) throw new Error('temporarily broken')
      sent.push(id)
    }),
  ],
})
const app = await startTestSystem(system('store', { services: [declared] }), {
  allow: { errors: [{ operation: 'shop<shop.placed', error: /temporarily broken/ }] },
})
after(() => app.stop())

for (const [count, hasSuccess] of [
  [4, false],
  [10, true],
] as const)
  test(`${count} events are handled after the repair${hasSuccess ? ', although another one has succeeded meanwhile' : ''}`, async () => {
    await app.reset()
    const { place } = app.client(shop)
    const ids = Array.from({ length: count }, (_, n) => `order-${n}`)
    isBroken = true
    for (const id of ids) await place({ id, wantsMail: true })
    await app.advance('30s')
    if (hasSuccess) await place({ id: 'ignored', wantsMail: false })
    for (let n = 0; n < 9; n += 1) await app.advance('30s')
    isBroken = false
    await app.advance('10m')
    assert.deepEqual(sent.splice(0).toSorted(), ids.toSorted())
  })
