/**
 * A service that records what the examples' tables cannot show. Its command appends an ID, and its
 * leader writes one numbered line with its fencing token in each round.
 */
import { existsSync, rmSync } from 'node:fs'
import { withPrepare } from 'holdfast'
import { command, contract, type Service, service, sql } from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { z } from 'zod'

/** Where and under which name a recorder runs. */
export interface RecorderOptions {
  readonly name: string
  /** Identifies this process in the lines. */
  readonly instance: string
  /** If this file appears, the leader removes it and stops its process just before the fence. */
  readonly pauseFile: string
}

/** Declares the service. */
export function createRecorder({ name, instance, pauseFile }: RecorderOptions): Service {
  const recorder = contract(name, {
    append: command({
      input: z.object({ id: z.string() }),
      idempotencyKey: ({ id }) => id,
      http: { route: 'POST /appends' },
    }),
  })
  // After the prepare phase, this schema runs between the leader's last check of its lease and the
  // fence. After a pause here, only the fence can reject the write.
  let isPrepared = false
  const cursor = z.int().refine(() => {
    if (isPrepared && existsSync(pauseFile)) {
      rmSync(pauseFile, { force: true })
      process.kill(process.pid, 'SIGSTOP')
    }
    isPrepared = false
    return true
  })
  return service(recorder, sql({ migrations: new URL('./migrations/', import.meta.url) }), {
    authorize: { append: 'anyone' },
    handlers: {
      append: async ({ tx, input }) => {
        await tx.query('insert into appended (id) values ($1)', [input.id])
      },
    },
    leaders: [
      leader(
        'lines',
        { ttl: '4s', every: '250ms', cursor },
        withPrepare(
          async () => {
            isPrepared = true
          },
          async ({ tx, cursor: last = 0, lease }) => {
            const row = [last + 1, String(lease.token), instance]
            await tx.query('insert into line (n, token, instance) values ($1, $2, $3)', row)
            return last + 1
          },
        ),
      ),
    ],
  })
}
