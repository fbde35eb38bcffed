/**
 * Message storage for one site, with the two rules that keep a conversation in causal order.
 *
 * A site accepts messages during a network partition, so messages from other sites can arrive late
 * and a reply can arrive before its parent. For example, Tokyo replies to Berlin while Berlin
 * cannot reach Lima.
 *
 * Invariants:
 *   parent-is-shown-first: A message is shown only after its parent is shown.
 *   reply-sorts-after-parent: A message's timestamp is later than that of every message its site had, so a reply sorts
 *     after its parent regardless of clock skew.
 *
 * `reply-sorts-after-parent` is from Lamport, "Time, Clocks, and the Ordering of Events" (1978). The timestamp stays
 * close to wall-clock time as in Kulkarni, Demirbas et al., "Logical Physical Clocks" (OPODIS 2014). It is derived from
 * the database, so a crash cannot move it backward.
 */
import type { SqlExecutor } from 'holdfast'
import type { Message, ShownMessage } from './contract.ts'
import { editedBody } from './edits.ts'

/** The maximum number of messages that one read returns. */
const READ_MAX = 100

/** Returns the timestamp for a new message (reply-sorts-after-parent). */
export async function nextTimestamp(tx: SqlExecutor): Promise<number> {
  const { rows } = await tx.query<{ latest: number }>(
    'select coalesce(max(hlc), 0)::float8 as latest from messages',
  )
  return Math.max(Date.now(), (rows[0]?.latest ?? 0) + 1)
}

/** Returns whether the message is shown at this site. */
export async function isShown(tx: SqlExecutor, id: string): Promise<boolean> {
  const { rowCount } = await tx.query('select 1 from messages where id = $1 and shown', [id])
  return rowCount > 0
}

/**
 * Stores a message. Unless it must wait for its parent (parent-is-shown-first), also shows it and the replies that
 * were waiting for it.
 *
 * Two sites can accept the same ID, as when a client retries at another one. All keep the earlier copy.
 */
export async function storeMessage(tx: SqlExecutor, message: Message): Promise<void> {
  const { id, author, body, replyTo, hlc } = message
  const { rowCount } = await tx.query(
    `insert into messages (id, author, body, reply_to, hlc, shown)
     values ($1, $2, $3, $4, $5, false)
     on conflict (id) do update set author = $2, body = $3, reply_to = $4, hlc = $5,
       shown = messages.shown and messages.reply_to is not distinct from $4
     where ($5, $2, $3, coalesce($4, ''))
       < (messages.hlc, messages.author, messages.body, coalesce(messages.reply_to, ''))`,
    [id, author, body, replyTo, hlc],
  )
  if (rowCount === 0) return
  if (replyTo !== null && !(await isShown(tx, replyTo))) return
  await tx.query(
    `with recursive thread as (
       select $1::text as id
       union all
       select reply.id from messages reply join thread on reply.reply_to = thread.id
       where not reply.shown)
     update messages set shown = true where id in (select id from thread)`,
    [id],
  )
}

/** Returns the latest shown messages, oldest first. */
export async function listShown(tx: SqlExecutor): Promise<ShownMessage[]> {
  const { rows } = await tx.query<Message & { versions: unknown }>(
    `select id, author, body, reply_to as "replyTo", hlc::float8 as hlc, versions from (
       select * from messages where shown order by hlc desc, id desc limit ${READ_MAX}) as latest
     left join edits on message_id = id
     order by hlc, id`,
  )
  return rows.map(({ versions, ...message }) => {
    const { values, context } = editedBody.read(editedBody.parse(versions ?? editedBody.empty))
    return { ...message, edits: [...values], context }
  })
}
