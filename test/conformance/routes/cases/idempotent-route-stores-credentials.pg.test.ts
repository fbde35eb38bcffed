/** `respondOnce` stored a fast hash of a body with a password, and session cookies. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { send } from '../../../support/idempotent-routes.ts'
import { startRoute } from '../single-route.ts'

const signUp = { email: 'ada@example.com', password: 'summer48213' }
const request = { key: 'k', path: '/refunds', body: JSON.stringify(signUp) }

/** The fingerprint that version 0.3 has stored. */
const FAST = hash(
  'sha256',
  `once:["route","/refunds","ada"]\0k${JSON.stringify(['POST', '/refunds', '', signUp])}`,
).slice(0, 32)

test('a password gets the slow hash, and a retry is still compared', async () => {
  await using app = await startRoute(() => ({ status: 201 }))

  await send(app, request)

  const { rows } = await app.db.query(`select encode(fingerprint, 'hex') as digest from hf.inbox`)
  assert.notEqual(rows[0].digest, FAST)
  assert.equal((await send(app, request)).isReplayed, true)
  assert.equal(
    (await send(app, { ...request, body: JSON.stringify({ ...signUp, password: 'other' }) }))
      .status,
    422,
  )
})

test('a key from version 0.3 is replayed, without its cookie', async () => {
  await using app = await startRoute(() => ({ status: 201 }))
  await send(app, request)
  const stored = JSON.stringify({ headers: { 'set-cookie': 'sid=s3ss10n' }, body: '' })
  await app.db.query(`update hf.inbox set fingerprint = decode($1, 'hex'), response = $2`, [
    FAST,
    stored,
  ])

  const { isReplayed, headers } = await send(app, request)

  assert.deepEqual([isReplayed, headers.getSetCookie()], [true, []])
})

test('a returned cookie is refused, and one that is set on the response is not stored', async () => {
  const headers = [{ 'Set-Cookie': 'sid=s3ss10n' }, new Headers({ 'set-cookie': 'sid=s3ss10n' })]
  await using app = await startRoute((_, res) => {
    res.cookie('sid', 's3ss10n')
    return { status: 200, headers: headers.shift() }
  })

  const statuses = []
  for (const key of ['a', 'b', 'c']) statuses.push((await send(app, { key })).status)

  assert.deepEqual(statuses, [500, 500, 200])
  assert.equal((await app.db.query(`select from hf.inbox where response ~ 's3ss10n'`)).rowCount, 0)
})
