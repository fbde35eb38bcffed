/** A projection rebuild in Holdfast. */
import { z } from 'zod'
import {
  assembleHost,
  connectPostgres,
  httpNetwork,
  nodeWorld,
} from '../../packages/holdfast/src/adapters/index.ts'
import { serviceContextOf } from '../../packages/holdfast/src/host/host.ts'
import {
  command,
  contract,
  event,
  projection,
  service,
  stream,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import {
  Projector,
  rebuildProjection,
  registerProjection,
} from '../../packages/holdfast/src/features/event-sourcing/projections/index.ts'
import { benchClient, noMigrations, post } from '../method/services.ts'
import { migrate } from '../../packages/holdfast/src/db/index.ts'
import { ALL_FEATURES } from '../../test/support/all-features.ts'
import type { StartRebuildStore } from './rebuild-store.ts'

const Deposit = z.object({ account: z.string(), cents: z.int() })

const bank = contract('bank', {
  deposit: command({ input: z.object({ account: z.string(), count: z.int() }) }),
  deposited: event({ payload: Deposit, orderingKey: ({ account }) => account }),
})

const accounts = stream('account', { events: [bank.deposited], initial: () => 0, evolve: () => 0 })

const ADD = 'on conflict (account) do update set cents = balance.cents + excluded.cents'

const bankService = service(bank, noMigrations, {
  streams: [accounts],
  handlers: {
    deposit: async ({ streams, input: { account, count } }) => {
      const deposit = { type: 'deposited', data: { account, cents: 1 } } as const
      const events = Array.from({ length: count }, () => deposit)
      await streams.append(accounts, account, events, { expectedVersion: 'any' })
    },
  },
})

function declareBalances(isBatched: boolean) {
  return projection('balances', {
    streams: [accounts],
    tables: ['balance'],
    apply: async ({ tx, events }) => {
      if (isBatched) {
        await tx.query(
          `insert into balance select account, sum(cents)
           from unnest($1::text[], $2::int[]) as deposit (account, cents) group by account ${ADD}`,
          [events.map(({ data }) => data.account), events.map(({ data }) => data.cents)],
        )
        return
      }
      for (const { data } of events)
        await tx.query(`insert into balance values ($1, $2) ${ADD}`, [data.account, data.cents])
    },
  })
}

/** Like the peer's, this rebuild is run by the caller, so it does not wait for a worker's poll. */
export function startHoldfast(isBatched: boolean): StartRebuildStore {
  return async ({ databaseUrl }) => {
    const host = assembleHost({
      service: bankService,
      system: system('bench', { services: [bankService], clients: [benchClient(bank)] }),
      world: nodeWorld(httpNetwork()),
      connections: connectPostgres({ url: databaseUrl }),
      migrations: [],
      resolve: () => '',
      onTelemetry: (each) => void (each.type === 'error' && console.error(each)),
    })
    await host.start()
    const context = serviceContextOf(host)
    const balances = declareBalances(isBatched)
    await migrate(context.database, [], ALL_FEATURES)
    await registerProjection(context.database, balances)
    return {
      append: async (account, count) => {
        await post(host, '/bank/deposit', { account, count })
      },
      async rebuild() {
        await rebuildProjection(context.database, balances)
        const projector = new Projector(context, balances)
        while ((await projector.runBatch()) === 'more');
      },
    }
  }
}
