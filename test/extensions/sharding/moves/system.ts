/**
 * The system whose buckets the tests move: `wallets` is sharded, and `audit` records its events.
 */
import { z } from 'zod'
import { command, contract, query } from '../../../../src/calls/model/contract.ts'
import { event } from '../../../../src/core/model/event.ts'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { service, type Service } from '../../../../src/services/model/service.ts'
import { sharded } from '../../../../src/extensions/sharding/declarations/sharding.ts'
import type { Sharding } from '../../../../src/extensions/sharding/declarations/sharding-options.ts'
import { sql } from '../../../../src/core/model/executor.ts'
import { subscribe } from '../../../../src/core/model/subscription.ts'
import { system, type System } from '../../../../src/services/model/system.ts'

const Owner = z.object({ owner: z.string() })
const Deposit = Owner.extend({ request: z.string() })

const wallets = contract('wallets', {
  /** Adds 1, and returns the new balance. */
  deposit: command({ input: Deposit, output: z.number(), idempotencyKey: 'from-caller' }),
  balance: query({ input: Owner, output: z.number() }),
  remind: command({ input: Owner }),
  scheduleBonus: command({ input: Owner }),
  deposited: event({
    payload: Owner.extend({ balance: z.number() }),
    orderingKey: ({ owner }) => owner,
  }),
})

export const BUCKETS = 64

/** `entries` has no unique index on `request`, so a deposit that ran twice has two rows. */
export const WALLET_TABLES = `
  create table wallets (owner text primary key, balance int not null);
  create table entries (
    owner text references wallets, id bigint generated always as identity, request text not null,
    primary key (owner, id));`

export const AUDIT_TABLES = 'create table log (n serial, owner text, balance int)'

const plain = sql({ migrations: new URL('./', import.meta.url) })

const byOwner = ({ input }: { readonly input: { readonly owner: string } }): string => input.owner

/** The declarations for one test. */
export interface WalletSystem {
  readonly system: System
  readonly wallets: Service
  readonly audit: Service
  readonly sharding: Sharding
}

/** Declares the system. `tables` are further sharded tables, whose key is `owner`. */
export function declareWallets(shards: readonly string[], tables: readonly string[]): WalletSystem {
  const names = ['entries', 'wallets', ...tables]
  const database = sharded(plain, {
    tables: Object.fromEntries(names.map((name) => [name, 'owner'])),
    buckets: BUCKETS,
    shards,
  })
  const bonus = workflow(wallets, database, {
    name: 'bonus',
    input: Owner,
    id: ({ owner }) => owner,
    shardBy: ({ input }) => input.owner,
    async run(w, { owner }) {
      await w.sleep('wait', '1h')
      await w.transaction('pay', ({ tx }) =>
        tx.defer('update wallets set balance = balance + 100 where owner = $1', [owner]),
      )
    },
  })
  const walletService = service(wallets, database, {
    workflows: [bonus],
    shardBy: {
      deposit: byOwner,
      balance: byOwner,
      remind: byOwner,
      scheduleBonus: byOwner,
    },
    handlers: {
      async deposit({ tx, input: { owner, request }, emit }) {
        const { rows } = await tx.query<{ balance: number }>(
          `insert into wallets values ($1, 1)
           on conflict (owner) do update set balance = wallets.balance + 1 returning balance`,
          [owner],
        )
        await tx.query('insert into entries (owner, request) values ($1, $2)', [owner, request])
        const balance = rows[0]?.balance ?? 0
        emit.deposited({ owner, balance })
        return balance
      },
      async balance({ tx, input }) {
        const text = 'select balance from wallets where owner = $1'
        return (await tx.query<{ balance: number }>(text, [input.owner])).rows[0]?.balance ?? 0
      },
      remind: ({ input: { owner }, emit }) =>
        emit.deposited({ owner, balance: -1 }, { delay: '1h' }),
      scheduleBonus: async ({ input, workflows }) => void (await workflows.start(bonus, input)),
    },
  })
  const audit = service(contract('audit', {}), plain, {
    handlers: {},
    subscriptions: [
      subscribe(wallets.deposited, async ({ tx, event: { owner, balance } }) => {
        await tx.query('insert into log (owner, balance) values ($1, $2)', [owner, balance])
      }),
    ],
  })
  return {
    system: system('bank', { services: [walletService, audit] }),
    wallets: walletService,
    audit,
    sharding: database.sharding,
  }
}
