/**
 * Keeps a copy of all entries, and the number of the last one.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()

async function readOn(): Promise<void> {
  const { rows } = await pool.query('select coalesce(max(number), 0)::int as last from copies')
  const answer = await fetch(`http://feed/entries?after=${rows[0].last}`)
  if (!answer.ok) return
  await pool.query(
    `insert into copies select number, id from jsonb_to_recordset($1) as entry (number int, id text)
     on conflict do nothing`,
    [JSON.stringify(await answer.json())],
  )
}

let isReading = false
setInterval(() => {
  if (isReading) return
  isReading = true
  readOn()
    .catch((error) => console.error('not read', error))
    .finally(() => {
      isReading = false
    })
}, 50)

express().listen(3000)
