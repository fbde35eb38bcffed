/**
 * A leader's row in `hf.leader`: the number of committed rounds, and the cursor.
 */
import { Buffer } from 'node:buffer'
import type { Database } from '../../core/db/database.ts'
import type { Statement } from '../../core/db/connection.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { describeIssues } from '../../core/model/schema.ts'
import type { Leader } from './declarations/leader.ts'
import type { LeaderLease } from '../../core/model/leader-lease.ts'
import { serialize } from '../../core/model/serialization/serialize.ts'
import { validate } from '../../core/model/serialization/validate.ts'

/** The committed progress of a leader. */
export interface Progress {
  /** The number of committed rounds, in decimal. */
  readonly round: string
  /** The cursor as JSON, or null if there is none. */
  readonly cursor: string | null
}

const CURSOR_BYTES_MAX = 65_536

/** Reads the progress. */
export async function readProgress(database: Database, { name }: Leader): Promise<Progress> {
  const { rows } = await database.query<Progress>(
    'select round::text, cursor::text from hf.leader where name = $1',
    [name],
  )
  return rows[0] ?? { round: '0', cursor: null }
}

/** Returns the statement that counts a round. It changes no row if `progress` is out of date. */
export function claimRound({ name, token }: LeaderLease, { round }: Progress): Statement {
  return {
    text: `insert into hf.leader as old (name, token, round) values ($1, $2::bigint, $3::bigint + 1)
      on conflict (name) do update set token = excluded.token, round = excluded.round
      where old.round = $3::bigint`,
    params: [name, String(token), round],
  }
}

/** Parses the stored cursor. @throws HF_HANDLER_FAILED if it does not fit the schema. */
export async function parseCursor(leader: Leader, { cursor }: Progress): Promise<unknown> {
  if (leader.cursor === undefined || cursor === null) return undefined
  const result = await validate(leader.cursor, JSON.parse(cursor))
  if (result.issues === undefined) return result.value
  throw cursorError(
    leader,
    `the stored cursor does not fit its schema: ${describeIssues(result.issues)}`,
    'Make the schema accept the stored value, or update the cursor in the table hf.leader.',
  )
}

/** Returns the statement that stores a cursor. @throws HF_HANDLER_FAILED if it is invalid. */
export async function saveCursor(leader: Leader, cursor: unknown): Promise<Statement> {
  if (leader.cursor === undefined) {
    const fix = 'Declare a `cursor` schema, or return nothing.'
    throw cursorError(leader, 'a round returned a value, but the leader has no cursor', fix)
  }
  const fix = `Return a value of at most ${CURSOR_BYTES_MAX} bytes that fits the \`cursor\` schema.`
  // A cursor is stored as jsonb, so it has the restrictions of an event's payload.
  const result = await serialize(leader.cursor, cursor, 'event')
  if (result.issues !== undefined)
    throw cursorError(leader, `the new cursor is invalid: ${describeIssues(result.issues)}`, fix)
  const { text = 'null' } = result
  if (Buffer.byteLength(text) > CURSOR_BYTES_MAX)
    throw cursorError(leader, `the new cursor has ${Buffer.byteLength(text)} bytes`, fix)
  return {
    text: 'update hf.leader set cursor = $2::text::jsonb where name = $1',
    params: [leader.name, text],
  }
}

function cursorError({ name }: Leader, problem: string, fix: string): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', { detail: `leader '${name}': ${problem}`, fix })
}
