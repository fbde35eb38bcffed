/** Load-and-append as a Holdfast command, without a network, because the peer has no network hop either. */
import { z } from 'zod'
import {
  assembleHost,
  connectPostgres,
  httpNetwork,
  nodeWorld,
} from '../../packages/holdfast/src/adapters/index.ts'
import {
  command,
  contract,
  event,
  service,
  stream,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import { benchClient, noMigrations, post } from '../method/services.ts'
import type { StartStore } from './store.ts'

const Deposit = z.object({ account: z.string(), cents: z.int() })

const bank = contract('bank', {
  deposit: command({ input: Deposit }),
  deposited: event({ payload: Deposit, orderingKey: ({ account }) => account }),
})

const accounts = stream('account', {
  events: [bank.deposited],
  initial: () => ({ cents: 0 }),
  evolve: ({ cents }, { data }) => ({ cents: cents + data.cents }),
})

/** Starts the service. Like the peer, it has no snapshots, no idempotency keys and no subscriber. */
export const startHoldfast: StartStore = async ({ databaseUrl, poolSize }) => {
  const loaded = new Map<string, number>()
  const bankService = service(bank, noMigrations, {
    streams: [accounts],
    handlers: {
      deposit: async ({ streams, input: data }) => {
        const { state, version: expectedVersion } = await streams.load(accounts, data.account)
        loaded.set(data.account, state.cents)
        await streams.append(
          accounts,
          data.account,
          { type: 'deposited', data },
          { expectedVersion },
        )
      },
    },
  })
  const host = assembleHost({
    service: bankService,
    system: system('bench', { services: [bankService], clients: [benchClient(bank)] }),
    world: nodeWorld(httpNetwork()),
    connections: connectPostgres({ url: databaseUrl, poolSize }),
    migrations: [],
    resolve: () => '',
    // Failures distort the measurement, so they must be visible.
    onTelemetry: (each) => void (each.type === 'error' && console.error(each)),
  })
  await host.start()
  return async (account) => {
    await post(host, '/bank/deposit', { account, cents: 1 })
    const cents = loaded.get(account) ?? Number.NaN
    loaded.delete(account)
    return cents
  }
}
