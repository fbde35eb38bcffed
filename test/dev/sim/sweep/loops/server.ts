/** An application with the endless loops of a session store, a poller and a cron library. */
import { setTimeout as sleep } from 'node:timers/promises'
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })
const rounds = { prunes: 0, polls: 0, ticks: 0 }

async function prune(): Promise<void> {
  await pool.query('select 1')
  rounds.prunes += 1
  setTimeout(() => void prune(), 900_000 * (0.5 + Math.random())).unref()
}

async function poll(): Promise<never> {
  for (;;) {
    await pool.query('select 2')
    rounds.polls += 1
    await sleep(5_000)
  }
}

/** A cron library waits for each full minute, so no two of its delays need be equal. */
function tick(): void {
  rounds.ticks += 1
  setTimeout(tick, 60_000 - rounds.ticks)
}

void prune()
void poll()
tick()
express()
  .get('/rounds', (_req, res) => void res.json(rounds))
  .listen(3000)
