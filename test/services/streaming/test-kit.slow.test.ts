/** The rules of uploads, downloads and server-sent events, in virtual time. */
import assert from 'node:assert/strict'
import { buffer } from 'node:stream/consumers'
import { after, before, beforeEach, suite, test } from 'node:test'
import { inspect } from 'node:util'
import { edge } from 'holdfast/services'
import { jwt } from 'holdfast/jwt'
import { readEvents, startTestSystem, type TestSystem } from 'holdfast-dev/testing'
import {
  Behavior,
  createGallery,
  filePart,
  FORM_HEADERS,
  formOf,
  gallery,
  HEADERS,
  MAX_BYTES,
  sleep,
  textPart,
} from './gallery.ts'

const behavior = new Behavior()
const TITLE = textPart('title', 'sea')
let app: TestSystem

const upload = (body: string) =>
  app.fetch('/photos/a', { method: 'POST', headers: FORM_HEADERS, body })
const say = (texts: string[], headers = HEADERS) =>
  app.fetch('/comments/a', { method: 'POST', headers, json: { texts } })
const get = (path: string, headers = {}) => app.fetch(path, { headers: { ...HEADERS, ...headers } })
const first = async (id = '') =>
  (await readEvents(await get('/comments/a', { 'last-event-id': id })).next()).value
const causedBy = (pattern: RegExp) => (error: Error) => pattern.test(inspect(error))

function inSystem(name: string, declareTests: () => void): void {
  suite(name, () => {
    before(async () => (app = await startTestSystem(createGallery(behavior))))
    beforeEach(async () => {
      Object.assign(behavior, new Behavior())
      await app.reset()
    })
    after(() => app.stop())
    declareTests()
  })
}

const INVALID_FORMS: readonly (readonly [readonly string[], number, RegExp])[] = [
  [[TITLE], 400, /has no file/],
  [[TITLE, filePart('', 'application/octet-stream', '')], 400, /has no file/],
  [[filePart('a'), TITLE], 400, /title: is missing. A form must send it before/],
  [[TITLE, filePart('a'), textPart('late', '')], 400, /'late' must be sent before/],
  [[TITLE, filePart('a'), 'x-other: 1\r\n\r\nb'], 400, /Content-Disposition/],
  [[TITLE, filePart('a', 'image/png', 'a\0.png')], 400, /control characters|no file|Disposition/],
  [
    [TITLE, ...Array.from({ length: 1_200 }, () => textPart('n', '')), filePart('a')],
    400,
    /more than/,
  ],
  [[TITLE, filePart('a'), filePart('b', 'text/html')], 415, /must be image/],
  [[TITLE, filePart('a'), filePart('b'), filePart('c')], 413, /too many files/],
  [[TITLE, filePart('a'.repeat(MAX_BYTES + 1))], 413, /at most 300000/],
  [[textPart('title', 'a'.repeat(1_100_000)), filePart('a')], 413, /text fields/],
]

inSystem('uploads', () => {
  test('a repeat is replayed without its prepare phase, unless a file differs', async () => {
    const form = formOf(TITLE, filePart('ab'), filePart('c'))
    for (const body of [form, form]) assert.deepEqual(await (await upload(body)).json(), [2, 1])
    for (const [one, two] of [
      ['ab', 'd'],
      ['a', 'bc'],
    ] as const)
      assert.match(
        await (await upload(formOf(TITLE, filePart(one), filePart(two)))).text(),
        /KEY_MISMATCH/,
      )
    assert.equal(behavior.prepares, 1)
  })

  test('an invalid or truncated form has no effect, even if the handler ignores the error', async () => {
    behavior.store = ({ file }) =>
      buffer(file.stream).then(
        () => [],
        () => [],
      )
    for (const [parts, status, detail] of INVALID_FORMS) {
      const response = await upload(formOf(...parts))
      assert.match(await response.text(), detail)
      assert.equal(response.status, status)
    }
    const form = formOf(TITLE, filePart('ab'), filePart('c'))
    for (let length = 0; length < form.length; length += 1)
      assert.equal(
        (await upload(form.slice(0, length))).status,
        400,
        JSON.stringify(form.slice(0, length)),
      )
    assert.deepEqual(await app.sql('gallery', 'table photo'), [])
  })

  test("the prepare phase has the upload's timeout, and commits nothing after it", async () => {
    behavior.store = () => sleep(130_000).then(() => [1])
    assert.equal((await upload(formOf(TITLE, filePart('a')))).status, 504)
    behavior.store = () => sleep(110_000).then(() => [2])
    assert.deepEqual(await (await upload(formOf(TITLE, filePart('a')))).json(), [2])
  })

  test('a file that is read after the next one fails instead of being empty', async () => {
    behavior.store = async ({ file, files }) => {
      for await (const _ of files);
      return [(await buffer(file.stream)).length]
    }
    await assert.rejects(upload(formOf(TITLE, filePart('a'))), /had moved on/)
  })

  test('neither an edge nor a client can call a streamed operation', async () => {
    assert.throws(() => edge(gallery, { only: ['add'], deadline: '1s' }), /public route/)
    await assert.rejects(app.client(gallery).get({ album: 'a' }), /streams files or events/)
  })
})

inSystem('downloads', () => {
  test("a body reads the database after the request's deadline, and a stalled client is cut off", async () => {
    const [slow, stalled] = [await get('/photos/a'), await get('/photos/a')]
    await upload(formOf(TITLE, filePart('a')))
    await app.advance('30s')
    assert.equal(await slow.text(), 'title\nsea\n')
    await app.advance('40s')
    await assert.rejects(stalled.text(), causedBy(/read nothing/))
  })

  test('a body with another size than it declares fails', async () => {
    for (const size of [2, 4]) {
      behavior.download = { body: 'abc', size }
      await assert.rejects(async () => (await get('/photos/a')).text(), causedBy(/declares a size/))
    }
  })
})

inSystem('server-sent events', () => {
  test("a client gets only its tenant's committed events, until its key must be checked again", async () => {
    const events = readEvents(await get('/comments/a'))
    const texts = ['first', ...Array.from({ length: 70 }, (_, index) => `${index}\n\ndata: \u2028`)]
    await say(['rude'])
    await assert.rejects(say(['unreturned']), /called `refuse` but did not return/)
    await say(['foreign'], { 'x-tenant': 'two' })
    await assert.rejects(say(['valid', '']), /violates the contract/)
    await Promise.all([say(texts), say(texts)])
    const received: unknown[] = []
    for await (const { data } of events) received.push(data)
    assert.deepEqual(received, [{}, ...texts])
    assert.ok(app.now() < new Date('2026-01-05T00:01:05Z'))
    assert.equal((await get('/comments/private')).status, 403)
  })

  test('a client reloads if events have expired, or if its ID is invalid', async () => {
    const empty = await first()
    await say(['one', 'two'])
    const one = await first(empty?.id)
    assert.equal((await first(one?.id))?.data, 'two')
    await app.advance('25h')
    await app.advance('11m')
    assert.deepEqual(await app.sql('gallery', 'table hf.pushed_event'), [])
    await say(['three', 'four'])
    for (const id of [empty?.id, one?.id, '0', "1'", `${'9'.repeat(30)}.1`])
      assert.equal((await first(id))?.type, 'reload')
  })

  test('a job is watched to its end, and only by its tenant', async () => {
    behavior.print = () => sleep(3_000)
    const id: unknown = await (
      await app.fetch('/prints/a', { method: 'POST', headers: HEADERS })
    ).json()
    const path = `/prints/a/${String(id)}`
    const received: unknown[] = []
    for await (const { type, data } of readEvents(await get(path)))
      received.push(type === 'end' ? type : data)
    assert.deepEqual(received.slice(-3), [
      { status: 'running', done: 1 },
      { status: 'completed', done: 1 },
      'end',
    ])
    assert.match(await (await get(path, { 'x-tenant': 'two' })).text(), /^event: end/)
    assert.equal((await get(path, { 'last-event-id': 'end' })).status, 204)
  })
})

test('a stream ends when its token expires', async () => {
  await using system = await startTestSystem(createGallery(behavior, { authenticate: jwt() }))
  const exp = Math.floor(system.now().getTime() / 1_000) + 10
  const headers = { authorization: `Bearer ${system.token({ sub: 'ada', exp })}` }
  await (await system.fetch('/comments/a', { headers })).text()
  assert.equal(Math.round(system.now().getTime() / 1_000), exp)
  await system.advance('1s')
  assert.equal((await system.fetch('/comments/a', { headers })).status, 401)
})
