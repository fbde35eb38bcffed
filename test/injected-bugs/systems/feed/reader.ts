/**
 * Copies all entries of the feed, using the highest copied number as its cursor.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()

async function copyNextPage(): Promise<void> {
  const { rows } = await pool.query('select coalesce(max(number), 0)::int as last from copies')
  const response = await fetch(`http://feed/entries?after=${rows[0].last}`, {
    signal: AbortSignal.timeout(2_000),
  })
  if (!response.ok) return
  await pool.query(
    `insert into copies select number, id from jsonb_to_recordset($1) as entry (number int, id text)
     on conflict do nothing`,
    [JSON.stringify(await response.json())],
  )
}

let isReading = false
setInterval(() => {
  if (isReading) return
  isReading = true
  copyNextPage()
    .catch((error) => console.error('read failed', error))
    .finally(() => {
      isReading = false
    })
}, 50)

express().listen(3000)
