/**
 * Exports a user's articles as CSV. A job stores the file in parts, and a download streams them.
 */
import { type BasePrepareContext, job } from 'holdfast'
import { requirePrincipal } from 'holdfast/services'
import { z } from 'zod'
import { articles } from './contract.ts'
import { database, type Tx } from './database.ts'

const COLUMNS = ['slug', 'title', 'description', 'body'] as const
const ARTICLES_PER_PART = 20

export const exportArticles = job(articles, database, {
  name: 'exportArticles',
  input: z.object({}),
  result: z.object({ parts: z.int() }),
  checkpoint: z.object({ afterId: z.int(), parts: z.int(), done: z.int() }),
  async run({ id, principal, checkpoint, read, transaction, progress, complete }) {
    const userId = requirePrincipal(principal).id
    let at = checkpoint ?? { afterId: 0, parts: 0, done: 0 }
    for (;;) {
      progress({ done: at.done })
      const rows = await read((tx) =>
        tx
          .selectFrom('articles')
          .selectAll()
          .where('author_id', '=', userId)
          .where('id', '>', at.afterId)
          .orderBy('id')
          .limit(ARTICLES_PER_PART)
          .execute(),
      )
      const last = rows.at(-1)
      if (last === undefined) break
      const csv = rows.map((row) => toLine(COLUMNS.map((column) => row[column]))).join('')
      const part = { user_id: userId, export_id: id, position: at.parts, csv }
      at = { afterId: last.id, parts: at.parts + 1, done: at.done + rows.length }
      await transaction(async ({ tx, saveCheckpoint }) => {
        await tx.insertInto('export_parts').values(part).execute()
        await saveCheckpoint(at)
      })
    }
    // A user keeps only the latest export.
    return complete(async ({ tx }) => {
      await tx
        .deleteFrom('export_parts')
        .where('user_id', '=', userId)
        .where('export_id', '!=', id)
        .execute()
      return { parts: at.parts }
    })
  },
})

export function selectPart(tx: Tx, userId: string, id: string, position: number) {
  return tx
    .selectFrom('export_parts')
    .select('csv')
    .where((eb) => eb.and({ user_id: userId, export_id: id, position }))
}

/** Holds a connection only while it reads a part, however slow the client is. */
export async function* streamExport(
  { read }: BasePrepareContext<Tx>,
  userId: string,
  id: string,
  parts: number,
) {
  yield toLine(COLUMNS)
  for (let position = 0; position < parts; position += 1)
    yield (await read((tx) => selectPart(tx, userId, id, position).executeTakeFirstOrThrow())).csv
}

/** The apostrophe keeps a spreadsheet from running a field as a formula. */
function toLine(fields: readonly string[]): string {
  return `${fields.map((field) => `"${field.replace(/^[=+@\t\r-]/, "'$&").replaceAll('"', '""')}"`).join(',')}\r\n`
}
