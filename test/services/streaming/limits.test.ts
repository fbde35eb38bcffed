/** The limits of uploads and of the slots, without a database. */
import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { parseMultipart } from '../../../src/services/server/http/multipart.ts'
import { Transfers } from '../../../src/services/server/streaming/transfers.ts'
import { Upload } from '../../../src/services/server/streaming/upload.ts'
import { ManualWorld, settle } from '../../support/manual-world.ts'
import { filePart, FORM_HEADERS, formOf, textPart } from './gallery.ts'

const START = `--b\r\n${filePart('start')}`

async function open(
  world: ManualWorld,
  chunks: Iterable<string | Promise<string>>,
): Promise<Upload> {
  const upload = new Upload(
    { world, parseMultipart },
    { maxBytes: 1e9, maxFiles: 2 },
    { isKeyed: true },
  )
  async function* streamBody() {
    for (const chunk of chunks) yield Buffer.from(await chunk)
  }
  const { signal } = new AbortController()
  await upload.open(
    {
      method: 'POST',
      path: '/',
      headers: FORM_HEADERS,
      signal,
      streamBody,
      readBody: () => assert.fail(),
    },
    4_000,
  )
  return upload
}

test('a form has the same files wherever its chunks end', async () => {
  const contents = ['one\r\n--\r\n-', '']
  const form = `${formOf(textPart('title', 't'), ...contents.map((each) => filePart(each)))}\r\n`
  const splits = form.split('').map((_, at) => [form.slice(0, at), form.slice(at)])
  for (const chunks of [...splits, form.split('')]) {
    const upload = await open(new ManualWorld(), chunks)
    const found: string[] = []
    for await (const { stream } of upload.toContext().files) found.push(await text(stream))
    assert.deepEqual(found, contents, JSON.stringify(chunks))
  }
})

for (const [name, chunk] of Object.entries({
  'one large file': 'x'.repeat(65_536),
  'many small files': `\r\n--b\r\n${filePart('x'.repeat(15_000))}`,
}))
  test(`a form with ${name} is read no faster than its handler reads`, async () => {
    let sent = 0
    function* endless() {
      yield START
      for (; sent < 1_000; sent += 1) yield chunk
    }
    const upload = await open(new ManualWorld(), endless())
    await upload.toContext().file?.stream[Symbol.asyncIterator]().next()
    for (let count = 0; count < 50; count += 1) await settle()
    assert.ok(sent < 20, `${sent} chunks were read`)
  })

test('a client that pauses before or within its file is too slow', async () => {
  for (const start of ['--b\r\n', START]) {
    const world = new ManualWorld()
    const finished = open(world, [start, new Promise(() => {})]).then((upload) => upload.finish())
    await assert.rejects(world.run(finished), { code: 'HF_UPLOAD_TOO_SLOW' })
    assert.equal(world.timersPending, 0)
  }
})

test('a tenant that has all slots keeps nobody out, and a shutdown stops the rest after 5 s', async () => {
  const world = new ManualWorld()
  const transfers = new Transfers(world.timers)
  const stopped: string[] = []
  const enter = (tenant: string) =>
    transfers.enter('uploads', tenant, {
      stop: ({ code }) => void stopped.push(`${tenant} ${code}`),
    })
  while (transfers.uploads < 256) enter('greedy')
  enter('modest')
  assert.throws(() => enter('greedy'), { code: 'HF_OVERLOADED' })
  void transfers.drain()
  assert.throws(() => enter('late'), { code: 'HF_DRAINING' })
  await world.advance(4_999)
  assert.deepEqual(stopped, ['greedy HF_OVERLOADED'])
  await world.advance(1)
  assert.equal(stopped.at(-1), 'modest HF_DRAINING')
})
