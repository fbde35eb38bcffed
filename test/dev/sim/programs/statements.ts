/**
 * Runs the statements in the body of a request on one connection, and responds with the rows of the last.
 * A number is a pause in ms, and `$1` is the first value that the statement before it returned.
 */
import { setTimeout } from 'node:timers/promises'
import pg from 'pg'

const pool = new pg.Pool()
  .on('error', () => {})
  .on('connect', (client) => client.on('error', () => {}))

export async function fetch(request: Request): Promise<Response> {
  // The tests send only such lists.
  const statements = (await request.json()) as readonly (string | number)[]
  const client = await pool.connect()
  let rows: unknown[][] = []
  try {
    for (const text of statements) {
      if (typeof text === 'number') await setTimeout(text)
      else
        ({ rows } = await client.query({
          text,
          values: text.includes('$1') ? [rows[0]?.[0]] : [],
          rowMode: 'array',
        }))
    }
    return Response.json(rows)
  } catch (error) {
    await client.query('rollback').catch(() => {})
    const code: unknown = Reflect.get(Object(error), 'code')
    return Response.json({ code }, { status: code === '40001' ? 409 : 500 })
  } finally {
    client.release()
  }
}
