/**
 * Protects Holdfast's connections from the global state of `pg`, which the application may change.
 */
import pg from 'pg'
import { exemptPgClient } from '../sql-clients/pg-driver.ts'
// @ts-expect-error -- This module has no declarations. It is the only source of unmodified parsers.
import textParsers from 'pg-types/lib/textParsers.js'

type Parser = (text: string) => unknown

const parsers = new Map<number, Parser>()
textParsers.init((oid: number, parser: Parser) => parsers.set(oid, parser))

/** The parsers that `pg` has before any call to `setTypeParser`. */
export const DEFAULT_TYPES: { readonly getTypeParser: (oid: number) => Parser } = {
  getTypeParser: (oid) => parsers.get(oid) ?? String,
}

/**
 * The entries of `pg.defaults` that change how statements run. Those that say where and how to
 * connect are kept: ignoring `ssl` would send the password in plain text.
 */
const IGNORED_DEFAULTS = [
  'binary',
  'client_encoding',
  'options',
  'query_timeout',
  'statement_timeout',
  'lock_timeout',
  'idle_in_transaction_session_timeout',
]

/**
 * Creates a client that ignores `IGNORED_DEFAULTS`. `pg` has no option for that, but it reads them
 * only in the constructor, so no other code can observe that they are briefly unset.
 */
export function createClient(config: pg.ClientConfig): pg.Client {
  const saved = IGNORED_DEFAULTS.map((key): [string, unknown] => [
    key,
    Reflect.get(pg.defaults, key),
  ])
  for (const [key] of saved) Reflect.set(pg.defaults, key, undefined)
  try {
    const client = new pg.Client(config)
    // `pg` would read PGOPTIONS again, even for a pooler that has rejected it.
    Object(client).connectionParameters.options = config.options
    exemptPgClient(client)
    return client
  } finally {
    for (const [key, value] of saved) Reflect.set(pg.defaults, key, value)
  }
}
