/**
 * A shop whose members earn points for purchases and receive a parcel after paying.
 *
 * The shop stores the purchases and calls another service to award the points. The parcels service
 * receives events about each purchase from two services.
 */
import { withPrepare, event, subscribe } from 'holdfast'
import { command, contract, edge, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Purchase = z.object({ id: z.string(), member: z.string() })

export const shop = contract('shop', {
  buy: command({ input: Purchase, idempotencyKey: ({ id }) => id }),
  bought: event({ payload: Purchase, orderingKey: ({ id }) => id }),
})
const points = contract('points', {
  award: command({ input: z.object({ member: z.string() }), idempotencyKey: 'from-caller' }),
})
const till = contract('till', { paid: event({ payload: Purchase, orderingKey: ({ id }) => id }) })
const parcels = contract('parcels', {})

const toPoints = edge(points, { deadline: '1s' })
const database = (name: string) => sql({ migrations: new URL(`./${name}/`, import.meta.url) })

const shopService = service(shop, database('purchases'), {
  uses: [toPoints],
  handlers: {
    buy: withPrepare(
      async ({ input: { id, member }, call }) => {
        await call(toPoints.award, { member }, { idempotencyKey: id })
      },
      async ({ tx, input, emit }) => {
        await tx.query('insert into purchase (id, member) values ($1, $2)', [
          input.id,
          input.member,
        ])
        emit.bought(input)
      },
    ),
  },
})

const pointsService = service(points, database('points'), {
  handlers: {
    award: async ({ tx, input }) => {
      await tx.query('update member set points = points + 10 where name = $1', [input.member])
    },
  },
})

const tillService = service(till, database('purchases'), {
  handlers: {},
  subscriptions: [
    subscribe(shop.bought, async ({ tx, event: { id, member }, emit }) => {
      await tx.query('insert into purchase (id, member) values ($1, $2)', [id, member])
      emit.paid({ id, member })
    }),
  ],
})

const parcelsService = service(parcels, database('parcels'), {
  handlers: {},
  subscriptions: [
    subscribe(shop.bought, async ({ tx, event: { id, member } }) => {
      await tx.query(
        `insert into parcel (id, member) values ($1, $2)
         on conflict (id) do update set member = excluded.member`,
        [id, member],
      )
    }),
    subscribe(till.paid, async ({ tx, event: { id } }) => {
      await tx.query(
        `insert into parcel (id, paid) values ($1, true) on conflict (id) do update set paid = true`,
        [id],
      )
    }),
  ],
})

export const club = system('club', {
  services: [shopService, pointsService, tillService, parcelsService],
})
