/** The events of an application that has no service. */
import { event, subscribe } from 'holdfast'
import { contract } from 'holdfast/services'
import { z } from 'zod'

const Order = z.object({ id: z.string(), n: z.int() })

export const orders = contract('orders', {
  placed: event({ payload: Order, orderingKey: (order) => order.id }),
  shipped: event({ payload: Order, orderingKey: (order) => order.id }),
})

export const SEEN_TABLE = 'create table seen (position serial, by text, what text)'

export const RECORD = 'insert into seen (by, what) values ($1, $2)'

/** Returns a subscription that records each event, such as `placed 1`. */
export const recording = (subscriber: string, name: 'placed' | 'shipped' = 'placed') =>
  subscribe(
    name === 'placed' ? orders.placed : orders.shipped,
    async ({ tx, event: { n } }) => void (await tx.query(RECORD, [subscriber, `${name} ${n}`])),
    { subscriber },
  )
