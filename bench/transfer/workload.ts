/** The handler that all subjects of `transfer` share: a money transfer with four statements. */

const ACCOUNTS = 10_000

/** The balance with which each account starts. */
export const INITIAL_BALANCE = 1_000_000

/** The number of users in the production variant. */
export const USERS = 500

/** The number of tenants over which the users are spread. */
export const TENANTS = 50

/** The path at which every subject serves transfers. */
export const PATH = '/bank/transfer'

/** The size of the server's connection pool. */
export const POOL_SIZE = 16

/** Creates and fills the tables. */
export const SCHEMA = `
  create table account (id int primary key, balance int not null);
  create table transfer (id text primary key, source int not null, target int not null, cents int not null);
  insert into account select generate_series(0, ${ACCOUNTS - 1}), ${INITIAL_BALANCE};`

/** The same on Citus. Most transfers write to both workers. */
export const DISTRIBUTED_SCHEMA = `${SCHEMA}
  select create_distributed_table('account', 'id');
  select create_distributed_table('transfer', 'id');`

/** The input of a transfer. `id` is its idempotency key. */
export interface Transfer {
  readonly id: string
  readonly source: number
  readonly target: number
  readonly cents: number
}

/** Returns the transfer with this number. Consecutive transfers use different accounts. */
export function nthTransfer(n: number): Transfer {
  const source = (2 * n) % ACCOUNTS
  return { id: `transfer-${n}`, source, target: source + 1, cents: 1 }
}

/** Returns the number of the user who owns both accounts of a transfer. */
export function ownerOf({ source }: Transfer): number {
  return (source / 2) % USERS
}

/** Runs one statement in the handler's transaction. */
export type Query = (
  text: string,
  values: (string | number)[],
) => Promise<{ readonly rows: readonly { readonly balance: number }[] }>

/** Runs or defers a statement whose result the handler does not need. */
export type Write = (text: string, values: (string | number)[]) => unknown

/** Locks the source account, checks its balance, moves the money and records the transfer. */
export async function transfer(
  query: Query,
  write: Write,
  { id, source, target, cents }: Transfer,
): Promise<{ balance: number }> {
  const { rows } = await query('select balance from account where id = $1 for update', [source])
  const balance = (rows[0]?.balance ?? 0) - cents
  if (balance < 0) throw new Error(`Account ${source} has insufficient funds.`)
  await write('update account set balance = $2 where id = $1', [source, balance])
  await write('update account set balance = balance + $2 where id = $1', [target, cents])
  await write('insert into transfer values ($1, $2, $3, $4)', [id, source, target, cents])
  return { balance }
}
