/** Helpers for tests of leader election on PostgreSQL, in real time. */
import assert from 'node:assert/strict'
import type { LeaderLease } from 'holdfast/leaders'
import { campaign, type CampaignOptions, fence } from 'holdfast/services'
import { Client } from 'pg'
import { eventually } from '../eventually.ts'

/** A process that campaigns, and whose work waits for its signal. */
export interface Candidate extends AsyncDisposable {
  readonly terms: readonly { readonly lease: LeaderLease; readonly signal: AbortSignal }[]
  readonly errors: readonly unknown[]
  /** Waits until the candidate has begun this many terms, and returns the last lease. */
  term(count: number): Promise<LeaderLease>
  stop(): Promise<void>
}

/** Starts a campaign for the lease `job`. */
export async function startCandidate(options: CampaignOptions): Promise<Candidate> {
  const terms: Candidate['terms'][number][] = []
  const errors: unknown[] = []
  const onError = (error: unknown): void => void errors.push(error)
  const running = await campaign('job', { ttl: '2s', onError, ...options }, async (term) => {
    terms.push(term)
    await new Promise((resolve) => term.signal.addEventListener('abort', resolve))
  })
  return {
    terms,
    errors,
    async term(count) {
      await eventually(() => terms.length >= count, `term ${count} begins`)
      return terms.at(-1)?.lease ?? assert.fail()
    },
    stop: () => running.stop(),
    [Symbol.asyncDispose]: () => running.stop(),
  }
}

/** Opens a connection that survives being terminated by the server. */
export async function connect(url: string): Promise<Client & AsyncDisposable> {
  const client = new Client({ connectionString: url })
  client.on('error', () => {})
  await client.connect()
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.end() })
}

/** Runs a statement in a transaction, which is fenced if there is a lease. */
export async function write(
  url: string,
  lease: LeaderLease | undefined,
  text: string,
): Promise<void> {
  await using client = await connect(url)
  await client.query('begin')
  if (lease !== undefined) await fence(client, lease)
  await client.query(text)
  await client.query('commit')
}
