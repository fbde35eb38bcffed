/* oxlint-disable typescript/no-non-null-assertion -- An insert always returns its row. */
import { job } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { HAS_BUG } from './bug.ts'

const db = sql({ migrations: new URL('./migrations/', import.meta.url) })
const Id = z.object({ fileId: z.uuid() })

const bin = contract('bin', {
  discard: command({
    input: z.object({ content: z.string() }),
    output: Id,
    idempotencyKey: 'from-caller',
  }),
  restore: command({ input: Id, refuses: { gone: z.object({}) }, idempotencyKey: 'from-caller' }),
})

const purge = job({
  name: 'purge',
  input: Id,
  async run({ input: { fileId }, read, complete }) {
    const { rowCount } = await read((tx) =>
      tx.query(`select from files where id = $1 and status = 'discarded'`, [fileId]),
    )
    if (rowCount === 0) return
    const guard = HAS_BUG ? '' : `and status = 'discarded'`
    return complete(
      async ({ tx }) =>
        void (await tx.query(
          `update files set status = 'purged', content = null where id = $1 ${guard}`,
          [fileId],
        )),
    )
  },
})

const binService = service(bin, db, {
  jobs: [purge],
  handlers: {
    async discard({ tx, input, jobs }) {
      const { rows } = await tx.query<{ fileId: string }>(
        `insert into files (status, content) values ('discarded', $1) returning id as "fileId"`,
        [input.content],
      )
      await jobs.enqueue(purge, rows[0]!, { delay: '1h' })
      return rows[0]!
    },
    async restore({ tx, input, refuse }) {
      const { rowCount } = await tx.query(
        `update files set status = 'restored' where id = $1 and status = 'discarded'`,
        [input.fileId],
      )
      return rowCount === 0 ? refuse.gone({}) : undefined
    },
  },
})

export const app = system('app', { services: [binService] })
