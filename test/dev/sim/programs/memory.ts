/**
 * An unmodified program that deduplicates charges in memory.
 */
import { createServer } from 'node:http'
import pg from 'pg'

const pool = new pg.Pool()
const charged = new Set<string>()

/** Charges an ID unless this process has seen it or a unique constraint prevents it. */
async function charge(id: string): Promise<void> {
  if (charged.has(id)) return
  charged.add(id)
  await pool.query('insert into charges values ($1) on conflict do nothing', [id])
}

createServer((request, response) => {
  void charge(request.url ?? '/').then(() => response.end())
}).listen(8080)
