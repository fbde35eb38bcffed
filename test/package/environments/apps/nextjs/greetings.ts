/** The work and the clients of the routes. Each edit of `text.ts` evaluates this module again. */
import { connect, workflow } from 'holdfast'
import pg from 'pg'
import { z } from 'zod'
import { TEXT } from './text'

const kept = globalThis as { pool?: pg.Pool }
export const db = (kept.pool ??= new pg.Pool({ connectionString: process.env.DATABASE_URL }))

export const holdfast = connect({ pool: db })

export const greeting = workflow({
  name: 'greeting',
  input: z.string(),
  id: (id) => id,
  output: z.string(),
  run: (w) => w.step('write', ({ write }) => write(TEXT)),
})
