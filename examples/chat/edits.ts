/**
 * Storage for the edits of messages, which every site accepts during a network partition.
 *
 * An edit replaces the edits that its author had read. Edits that were made without seeing each
 * other are all kept and shown, until someone who has read them edits the message again.
 *
 * Invariants:
 *   only-read-edits-are-replaced: An edit is lost only to a later edit whose author had read it.
 *   sites-converge: Sites that have received the same edits show the same text.
 */
import type { SqlExecutor } from 'holdfast'
import { type Versioned, versioned } from 'holdfast/clocks'
import { Body } from './contract.ts'

export const editedBody = versioned({ schema: Body })

/** Returns this site's copy of a message's edits. */
export async function loadEdits(tx: SqlExecutor, id: string): Promise<Versioned<string>> {
  const { rows } = await tx.query('select versions from edits where message_id = $1', [id])
  return editedBody.parse(rows[0]?.['versions'] ?? editedBody.empty)
}

/** Merges a copy into this site's. Transactions are serializable, so the row needs no lock. */
export async function mergeEdits(
  tx: SqlExecutor,
  id: string,
  copy: Versioned<string>,
): Promise<void> {
  const merged = editedBody.merge(await loadEdits(tx, id), copy)
  await tx.query(
    `insert into edits (message_id, versions) values ($1, $2::text::jsonb)
     on conflict (message_id) do update set versions = excluded.versions`,
    [id, JSON.stringify(merged)],
  )
}
