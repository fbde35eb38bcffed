/**
 * A shop whose members get points for what they buy, and a parcel once they have paid.
 *
 * The shop knows its purchases, but the points are given by somebody else, and the parcels hear of a
 * purchase from two sides.
 */
import { after, command, contract, edge, event, service, sql, system, when } from 'holdfast'
import { z } from 'zod'

const Purchase = z.object({ id: z.string(), member: z.string() })

export const shop = contract('shop', {
  buy: command({ input: Purchase, key: ({ id }) => id }),
  bought: event({ payload: Purchase, key: ({ id }) => id }),
})
const points = contract('points', {
  award: command({ input: z.object({ member: z.string() }), key: 'from-caller' }),
})
const till = contract('till', { paid: event({ payload: Purchase, key: ({ id }) => id }) })
const parcels = contract('parcels', {})

const toPoints = edge(points, { deadline: '1s' })
const database = (name: string) => sql({ migrations: new URL(`./${name}/`, import.meta.url) })

const shopService = service(shop, database('purchases'), {
  uses: [toPoints],
  handle: {
    buy: after(
      async ({ input: { id, member }, call }) => {
        await call(toPoints.award, { member }, { key: id })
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
  handle: {
    award: async ({ tx, input }) => {
      await tx.query('update member set points = points + 10 where name = $1', [input.member])
    },
  },
})

const tillService = service(till, database('purchases'), {
  handle: {},
  when: [
    when(shop.bought, async ({ tx, event: { id, member }, emit }) => {
      await tx.query('insert into purchase (id, member) values ($1, $2)', [id, member])
      emit.paid({ id, member })
    }),
  ],
})

const parcelsService = service(parcels, database('parcels'), {
  handle: {},
  when: [
    when(shop.bought, async ({ tx, event: { id, member } }) => {
      await tx.query(
        `insert into parcel (id, member) values ($1, $2)
         on conflict (id) do update set member = excluded.member`,
        [id, member],
      )
    }),
    when(till.paid, async ({ tx, event: { id } }) => {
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
