/**
 * Raises the target's fencing tokens (`acceptToken`) to those of the source. Otherwise a leader that
 * was already rejected for a key could write to it again after the key has moved.
 */
import type { Transaction } from '../../../core/db/database.ts'

/** The highest token that a shard has accepted from a leader. */
export interface AcceptedToken {
  readonly name: string
  readonly token: string
}

/** Reads the source's tokens while the buckets are sealed. */
export async function readAcceptedTokens(tx: Transaction): Promise<readonly AcceptedToken[]> {
  return (await tx.query<AcceptedToken>('select name, token::text from hf.accepted_token')).rows
}

/** Never lowers a token. */
export async function raiseAcceptedTokens(
  tx: Transaction,
  tokens: readonly AcceptedToken[],
): Promise<void> {
  if (tokens.length === 0) return
  // The first condition avoids waiting for the locks of handlers on rows that would not change.
  await tx.query(
    `insert into hf.accepted_token as old (name, token)
     select * from unnest($1::text[], $2::text[]::bigint[]) as given(name, token) where not exists (
       select from hf.accepted_token as own where own.name = given.name and own.token >= given.token)
     on conflict (name) do update set token = excluded.token where old.token < excluded.token`,
    [tokens.map(({ name }) => name), tokens.map(({ token }) => token)],
  )
}
