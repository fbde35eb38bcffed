import express from 'express'
import { startWorker } from 'holdfast'
import pg from 'pg'
import { HAS_BUG } from './bug.ts'
import { index } from './jobs.ts'

const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] }).on('error', () => {})
pool.on('connect', (client) => client.on('error', () => {}))
const worker = await startWorker({ pool, jobs: [index] })

express()
  .put('/documents/:id', async (req, res) => {
    const client = await pool.connect()
    try {
      await client.query('begin')
      const { rowCount } = await client.query(
        'insert into documents values ($1) on conflict do nothing',
        [req.params.id],
      )
      if (rowCount && !HAS_BUG)
        await worker.in(client).jobs.enqueue(index, req.params.id, { delay: '1d' })
      await client.query('commit')
      if (rowCount && HAS_BUG) await worker.jobs.enqueue(index, req.params.id, { delay: '1d' })
      res.json({})
    } finally {
      client.release(true)
    }
  })
  .listen(3000)
