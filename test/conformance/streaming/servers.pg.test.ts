/** Uploads, downloads and server-sent events on real sockets, with each kind of server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request as httpRequest } from 'node:http'
import { connect } from 'node:net'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { after, before, beforeEach, suite, test } from 'node:test'
import { getRequestListener } from '@hono/node-server'
import express from 'express'
import Fastify from 'fastify'
import { expressMiddleware } from 'holdfast/express'
import { fastifyPlugin } from 'holdfast/fastify'
import { honoMiddleware } from 'holdfast/hono'
import { mount, type MountedSystem, serve } from 'holdfast/services'
import { Hono } from 'hono'
import { portOf } from '../../../examples/mount/application.ts'
import { readEvents } from '../../../packages/dev/src/sim/cluster/streamed-responses.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import {
  Behavior,
  createGallery,
  filePart,
  FORM_HEADERS,
  formOf,
  HEADERS,
  MAX_BYTES,
  textPart,
} from '../../services/streaming/gallery.ts'

const FRAMEWORKS = {
  'the public port': undefined,
  Express: async (mounted: MountedSystem) =>
    createServer(express().use(express.json(), expressMiddleware(mounted))),
  async Fastify(mounted: MountedSystem) {
    const app = Fastify({ bodyLimit: 1_000 })
    await app.register(fastifyPlugin(mounted)).ready()
    return app.server
  },
  async Hono(mounted: MountedSystem) {
    const listener = getRequestListener(new Hono().use(honoMiddleware(mounted)).fetch, {
      overrideGlobalObjects: false,
    })
    return createServer((request, response) => void listener(request, response))
  },
}

const behavior = new Behavior()
let running: { origin: string; drain(): Promise<void> }

async function start(
  framework: (typeof FRAMEWORKS)[keyof typeof FRAMEWORKS],
): Promise<typeof running> {
  const environment = {
    PORT: '0',
    DATABASE_URL_GALLERY: await freshPostgresUrl(),
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    HOLDFAST_LOG_OUTPUT: 'none',
  }
  if (framework === undefined) return serve(createGallery(behavior), { environment })
  const mounted = await mount(createGallery(behavior), { environment })
  const server = await framework(mounted)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { origin: `http://127.0.0.1:${portOf(server)}`, drain: () => mounted.drain(server) }
}

const get = (path: string, method = 'GET') =>
  fetch(running.origin + path, { method, headers: HEADERS })

/** Starts an upload that the test continues. */
function begin(path: string, headers: Record<string, string> = { 'content-type': 'image/png' }) {
  const request = httpRequest(running.origin + path, {
    method: 'POST',
    headers: { ...HEADERS, connection: 'keep-alive', ...headers },
    agent: false,
  })
  const status = new Promise((resolve) => {
    request.on('error', resolve).on('response', ({ statusCode }) => {
      resolve(statusCode)
      request.destroy()
    })
  })
  return { request, status }
}

async function statusOverHttp10(): Promise<number> {
  const socket = connect(Number(new URL(running.origin).port), '127.0.0.1')
  socket.write('GET /photos/a HTTP/1.0\r\nhost: test\r\nx-tenant: one\r\n\r\n')
  const [response] = await once(socket, 'data')
  socket.destroy()
  return Number(String(response).split(' ')[1])
}

function testUploads(): void {
  test('the handler reads a file before the client has finished sending it', async () => {
    const { request, status } = begin('/photos/a', FORM_HEADERS)
    const form = formOf(textPart('title', 'streamed'), filePart('x'.repeat(MAX_BYTES)))
    behavior.store = async ({ file }) => {
      for await (const _ of file.stream) if (!request.writableEnded) request.end(form.slice(9_000))
      assert.equal(file.size, MAX_BYTES)
      return []
    }
    request.write(form.slice(0, 9_000))
    assert.equal(await status, 200)
  })

  test('a denied or oversized upload gets its response while it is still sending', async () => {
    for (const [album, bytes, expected] of [
      ['private', 1, 403],
      ['a', MAX_BYTES + 1, 413],
    ] as const) {
      const { request, status } = begin(`/photos/${album}?title=endless`)
      request.write(Buffer.alloc(bytes))
      assert.equal(await status, expected)
    }
    assert.equal(behavior.prepares, 1)
  })

  test('an upload that is cut off fails its stream and has no effect', async () => {
    const { request } = begin('/photos/a?title=cut')
    const result = Promise.withResolvers<unknown>()
    behavior.store = async ({ file }) => {
      request.destroy()
      await buffer(file.stream).then(result.resolve, result.reject)
      return []
    }
    request.write('half')
    await assert.rejects(result.promise, { code: 'HF_REQUEST_MALFORMED' })
    assert.equal(await (await get('/photos/a')).text(), 'title\nstreamed\n')
  })
}

function testDownloads(): void {
  test('a download waits for its client, and stops when the client leaves', async () => {
    const stopped = Promise.withResolvers<void>()
    let megabytes = 0
    behavior.download = {
      async *body() {
        try {
          for (; megabytes < 200; megabytes += 1) yield Buffer.alloc(1e6)
        } finally {
          stopped.resolve()
        }
      },
    }
    const response = await get('/photos/a')
    for (let count = 0; count < 20; count += 1) await get('/photos/a', 'HEAD')
    await response.body?.cancel()
    await stopped.promise
    assert.ok(megabytes < 50, `${megabytes} MB were produced`)
  })

  test('a silent source is destroyed when the client leaves, and a failing one cuts the response', async () => {
    const [silent, failing] = [new PassThrough(), new PassThrough()]
    for (const each of [silent, failing]) each.write('start')
    behavior.download = { body: () => silent }
    await (await get('/photos/a')).body?.cancel()
    await new Promise((resolve) => silent.on('close', resolve))
    behavior.download = { body: () => failing }
    const response = await get('/photos/a')
    failing.destroy(new Error('the disk has failed'))
    await assert.rejects(response.text())
  })

  test('a silent web stream is canceled when the client leaves', async () => {
    const { promise, resolve: cancel } = Promise.withResolvers<void>()
    behavior.download = {
      body: () => new ReadableStream({ start: (each) => each.enqueue('start'), cancel }),
    }
    await (await get('/photos/a')).body?.cancel()
    await promise
  })
}

function testFraming(): void {
  test('a download over HTTP/1.0 needs a size', async () => {
    assert.equal(await statusOverHttp10(), 400)
    behavior.download = { body: 'whole' }
    assert.equal(await statusOverHttp10(), 200)
  })

  test('a body that fails directly after its first chunk is not taken for a whole one', async () => {
    behavior.download = {
      async *body() {
        yield 'header'
        throw new Error('no rows')
      },
    }
    await assert.rejects(async () => {
      const response = await get('/photos/a')
      assert.ok(response.ok)
      await response.text()
    })
  })

  test('HEAD has the headers of GET', async () => {
    behavior.download = { body: 'é', fileName: 'é"\r\n.csv' }
    for (const method of ['GET', 'HEAD']) {
      const response = await get('/photos/a', method)
      assert.equal(response.headers.get('content-length'), '2')
      assert.equal(
        response.headers.get('content-disposition'),
        `attachment; filename="____.csv"; filename*=UTF-8''%C3%A9%22__.csv`,
      )
      assert.equal(await response.text(), method === 'GET' ? 'é' : '')
    }
  })
}

for (const [name, framework] of Object.entries(FRAMEWORKS)) {
  suite(name, () => {
    before(async () => (running = await start(framework)))
    beforeEach(() => Object.assign(behavior, new Behavior()))
    after(() => running.drain())
    testUploads()
    testDownloads()
    testFraming()

    test('events arrive after a commit, and a shutdown ends their stream but lets an upload finish', async () => {
      const events = readEvents(await get('/comments/a'))
      assert.equal((await events.next()).value?.type, 'reload')
      begin('/photos/a?title=new').request.end('bytes')
      assert.equal((await events.next()).value?.data, 'new')
      const { request, status } = begin('/photos/a?title=last')
      behavior.store = async () => {
        void running.drain()
        return []
      }
      request.write('first')
      assert.equal((await events.next()).done, true)
      request.end('last')
      assert.equal(await status, 200)
    })
  })
}
