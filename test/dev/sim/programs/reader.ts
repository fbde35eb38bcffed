/**
 * An unmodified program that writes to the primary database and reads from a replica.
 */
import { createServer } from 'node:http'
import pg from 'pg'

const primary = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })
const replica = new pg.Pool({ connectionString: process.env['READER_URL'] })

async function respond(path: string): Promise<unknown> {
  const [, action = '', id = ''] = path.split('/')
  if (action === 'add') {
    await primary.query('insert into notes (id) values ($1)', [id])
    return (await replica.query('select id from notes where id = $1', [id])).rowCount
  }
  if (action === 'inside') {
    const client = await primary.connect()
    await client.query('begin')
    await client.query('insert into notes (id) values ($1)', [id])
    const { rowCount } = await replica.query('select id from notes')
    await client.query('commit')
    client.release()
    return rowCount
  }
  if (action === 'snapshot') {
    const client = await replica.connect()
    await client.query(`begin isolation level ${id.replace('-', ' ')}`)
    await client.query('set transaction read only')
    const before = await client.query('select id from notes')
    await primary.query('insert into notes (id) values ($1)', [id])
    const after = await client.query('select id from notes')
    await client.query('commit')
    client.release()
    return after.rows.length - before.rows.length
  }
  if (action === 'count') return (await replica.query('select id from notes')).rowCount
  return replica.query('insert into notes (id) values ($1)', [id]).catch((error) => error.code)
}

createServer((request, response) => {
  void respond(request.url ?? '').then((body) => response.end(JSON.stringify(body)))
}).listen(80)
