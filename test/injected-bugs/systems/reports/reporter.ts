/**
 * A report writer with three instances. Only the instance that holds a ten-second lease writes
 * reports.
 */
import http from 'node:http'
import pg from 'pg'

const pool = new pg.Pool()
const me = crypto.randomUUID()
let untilMs = 0

async function renew(): Promise<void> {
  const requestedAtMs = performance.now()
  const { rowCount } = await pool.query(
    `update lease set holder = $1, until = now() + interval '10 seconds'
     where holder = $1 or until < now()`,
    [me],
  )
  untilMs = rowCount === 1 ? requestedAtMs + 10_000 : 0
}

async function report(): Promise<void> {
  const { rows } = await pool.query('select coalesce(max(number), 0) + 1 as next from report')
  // The process may be paused between this check and the write, so the database must also check the
  // lease.
  if (performance.now() >= untilMs) return
  await pool.query(`insert into report select $1::int, $2::text from lease where holder = $2`, [
    rows[0].next,
    me,
  ])
}

/** Runs `work` repeatedly, with a pause before each run. */
function every(pauseMs: number, work: () => Promise<void>): void {
  const again = (): void => every(pauseMs, work)
  setTimeout(
    () =>
      void work()
        .catch(() => undefined)
        .then(again),
    pauseMs,
  )
}

every(1_000, renew)
every(300, report)
http.createServer((_request, response) => response.end('up')).listen(3000)
