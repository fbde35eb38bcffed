/** The web process of an application with a real sign-in. Its worker is a separate program. */
import { betterAuth } from 'better-auth'
import { getMigrations } from 'better-auth/db/migration'
import { fromNodeHeaders, toNodeHandler } from 'better-auth/node'
import express from 'express'
import { connect, job } from 'holdfast'
import pg from 'pg'

const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })
const options = {
  database: pool,
  baseURL: 'http://localhost:3000',
  secret: 'a-secret-that-is-only-for-this-test-1234',
  emailAndPassword: { enabled: true },
  telemetry: { enabled: false },
}
await (await getMigrations(options)).runMigrations()
const auth = betterAuth(options)
const { jobs } = connect({ pool })
const charge = job({ name: 'charge' })

const app = express().all('/api/auth/*path', toNodeHandler(auth))

app.post('/top-ups', async (req, res) => {
  const session = await auth.api.getSession({ headers: fromNodeHeaders(req.headers) })
  if (session !== null) await jobs.enqueue(charge, session.user.email)
  res.sendStatus(session === null ? 401 : 202)
})

app.listen(3000)
