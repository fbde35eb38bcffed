/**
 * A job imports the lines of a file, and then bills for it.
 */
import { job } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const LINES = 2

export const imports = contract('imports', {
  upload: command({ input: z.object({ file: z.string() }), idempotencyKey: ({ file }) => file }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const load = job(imports, database, {
  name: 'load',
  input: z.string(),
  checkpoint: z.int(),
  run: async ({ input: file, checkpoint: next = 0, transaction, complete }) => {
    for (let number = next; number < LINES; number += 1) {
      await transaction(async ({ tx, saveCheckpoint }) => {
        await tx.query('insert into line (file, number) values ($1, $2)', [file, number])
        await saveCheckpoint(number + 1)
      })
    }
    return complete(async ({ tx }) => {
      await tx.query('insert into invoice (file) values ($1)', [file])
    })
  },
})

const importsService = service(imports, database, {
  jobs: [load],
  handlers: { upload: async ({ jobs, input }) => void (await jobs.enqueue(load, input.file)) },
})

export const importer = system('importer', { services: [importsService] })
