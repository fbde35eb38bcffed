import { and, eq, ne } from 'drizzle-orm'
import express from 'express'
import { createConsole } from 'holdfast/console'
import { connect } from 'holdfast'
import { z } from 'zod'
import { accounts, db, payouts, pool } from './db.ts'
import { payout } from './jobs.ts'

const NewPayout = z.object({ iban: z.string().regex(/^\w{1,34}$/), cents: z.int32().positive() })

const holdfast = connect({ pool })
export const app = express().use(express.json())

// Replace this with your staff's login. It believes any name that the browser asks you for.
function staffUser(req: express.Request) {
  const [name] = Buffer.from(req.get('authorization')?.slice(6) ?? '', 'base64')
    .toString()
    .split(':')
  if (!name) req.res?.set('www-authenticate', 'Basic realm="Payouts"')
  const isOnCall = name === 'ada'
  return name ? { name, canView: true, canReadPayloads: isOnCall, canChange: isOnCall } : null
}
app.use('/console', createConsole({ pool, user: staffUser }).node)

// Replace this with your login. It believes the header `X-User`.
app.use(async (req, res, next) => {
  const id = req.get('x-user') ?? ''
  const [user] = await db.select().from(accounts).where(eq(accounts.id, id))
  res.locals['user'] = user?.id
  return user ? next() : res.sendStatus(401)
})

app.get('/account', async (_req, res) => {
  const id: string = res.locals['user']
  const [account] = await db.select().from(accounts).where(eq(accounts.id, id))
  const own = await db.select().from(payouts).where(eq(payouts.account, id)).limit(100)
  res.json({ ...account, payouts: own })
})

app.post('/payouts', (req, res) => {
  const caller: string = res.locals['user']
  return holdfast.respondOnce(res, { db, caller, requireKey: true }, async ({ tx }) => {
    const { data, error } = NewPayout.safeParse(req.body)
    if (error) return { status: 400, body: { error: z.prettifyError(error) } }
    const input = { id: crypto.randomUUID(), account: caller, ...data }
    await tx.insert(payouts).values(input)
    await holdfast.in(tx).workflows.start(payout, input)
    return { status: 202, body: { id: input.id } }
  })
})

// Any user except the owner can approve.
app.post('/payouts/:id/approval', (req, res) => {
  const caller: string = res.locals['user']
  return holdfast.respondOnce(res, { db, caller }, async ({ tx }) => {
    const { data: id } = z.uuid().safeParse(req.params.id)
    if (!id) return { status: 404 }
    const [row] = await tx
      .update(payouts)
      .set({ status: 'processing', approvedBy: caller })
      .where(and(eq(payouts.id, id), eq(payouts.status, 'pending'), ne(payouts.account, caller)))
      .returning()
    if (!row) return { status: 409, body: { error: 'This payout does not await your approval.' } }
    await holdfast.in(tx).workflows.send(payout, row.id, 'approved', {})
    return { status: 200, body: row }
  })
})
