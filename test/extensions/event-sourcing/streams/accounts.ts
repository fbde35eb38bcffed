/** The contracts, the stream and the follower that the stream tests share. */
import { event, type SqlExecutor } from 'holdfast'
import { command, contract, edge, query, sql } from 'holdfast/services'
import {
  follow,
  type RecordedEvent,
  stream,
  streamHistory,
  type StreamOptions,
} from 'holdfast/event-sourcing'
import { z } from 'zod'

const orderingKey = ({ account }: { readonly account: string }): string => account
const Work = z.object({ work: z.int() })

/** Creates the contract. A test can give `deposited` a later version. */
export function createContract(
  deposited: Pick<Parameters<typeof event>[0], 'version' | 'upcast'> = {},
) {
  return contract(
    'bank',
    {
      run: command({ input: Work, refuses: { no: z.object({}) } }),
      ask: query({ input: Work, output: z.null() }),
      history: streamHistory(),
      opened: event({
        payload: z.object({ account: z.string(), name: z.string().nullable() }),
        orderingKey,
      }),
      deposited: event({
        payload: z.object({ account: z.string(), cents: z.int() }),
        orderingKey,
        ...deposited,
      }),
      forgotten: event({ payload: z.object({ account: z.string() }), orderingKey }),
    },
    { principal: z.object({ id: z.string(), tenant: z.string().optional() }) },
  )
}

export const bank = createContract()

export type Bank = typeof bank
type AccountEvent = Bank['opened' | 'deposited' | 'forgotten']

export const State = z.object({ name: z.string().nullable(), cents: z.int() })
type State = z.infer<typeof State>

export function evolve(state: State, { type, data }: RecordedEvent<AccountEvent>): State {
  if (type === 'opened') return { ...state, name: data.name }
  return type === 'deposited' ? { ...state, cents: state.cents + data.cents } : state
}

/** Declares the stream, with a snapshot after every fifth event. */
export function createAccount(
  options: Partial<StreamOptions<AccountEvent, State>> = {},
  of: Bank = bank,
) {
  return stream<AccountEvent, State>('account', {
    events: [of.opened, of.deposited, of.forgotten],
    initial: () => ({ name: null, cents: 0 }),
    evolve,
    snapshot: { schema: State, every: 5 },
    redact: (each) =>
      each.type === 'opened' ? { ...each, data: { ...each.data, name: null } } : each,
    ...options,
  })
}

export const account = createAccount()

export const deposit = (id: string, cents = 1) =>
  ({ type: 'deposited', data: { account: id, cents } }) as const
export const open = (id: string, name: string) =>
  ({ type: 'opened', data: { account: id, name } }) as const
export const forget = (id: string) => ({ type: 'forgotten', data: { account: id } }) as const

export const ownerDatabase = sql({ migrations: new URL('./', import.meta.url) })
export const readerDatabase = sql({ migrations: new URL('./reader/', import.meta.url) })

export const reports = contract('reports', {})
export const tenantReports = contract(
  'reports',
  {},
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)
export const toBank = edge(bank, { only: ['history'], deadline: '20s' })

/** Declares a follower that records each event in the table `seen`. */
export function createFollower(
  options: { readonly events?: readonly AccountEvent[]; readonly scan?: number } = {},
) {
  return follow<AccountEvent, SqlExecutor>(
    'seen',
    { history: toBank.history, events: account.events, ...options },
    async ({ tx, event: { streamId, version, data }, tenant }) => {
      const row = [tenant ?? null, streamId, version, JSON.stringify(data)]
      await tx.query(
        'insert into seen (tenant, account, version, payload) values ($1, $2, $3, $4::text::jsonb)',
        row,
      )
    },
  )
}
