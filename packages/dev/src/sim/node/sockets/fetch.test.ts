import assert from 'node:assert/strict'
import { test } from 'node:test'
import { classifyHttpError } from '../../../../../../src/calls/client/classify-http-error.ts'
import { smallWorld } from '../../../../../../test/support/small-world.ts'
import type { ProcessMain } from '../../kernel/process.ts'

/** Returns the error code of a failed `fetch`, and how Holdfast classifies the error. */
async function fetchFailure(url: string): Promise<unknown> {
  const error: unknown = await fetch(url).catch((thrown: unknown) => thrown)
  const { cause } = error as { readonly cause: { readonly code: string } }
  return [cause.code, classifyHttpError(error).kind]
}

test('a failure has the same error code as in Node.js, so a caller can retry a refused connection', async () => {
  const seen: unknown[] = []
  const client: ProcessMain = async () => {
    seen.push(await fetchFailure('http://localhost:3001/'), await fetchFailure('http://b/'))
    seen.push(await fetchFailure('http://b/'))
  }

  await smallWorld({ a: client, b: () => {} }, { plan: ['connection-reset:a>b#1'] }).run(1_000)

  assert.deepEqual(seen, [
    ['ECONNREFUSED', 'not-sent'],
    ['ECONNREFUSED', 'not-sent'],
    ['ECONNRESET', 'unknown'],
  ])
})

/**
 * Responds to a path such as `/302` with that status and a redirect to `/end`. Echoes other
 * requests.
 */
const redirectServer: ProcessMain = async ({ world, name }) => {
  await world.network.listen({ host: name, port: 80 }, async (request) => {
    const { method, path, headers } = request
    const status = Number(path.slice(1))
    if (status > 0) return { status, headers: { location: 'end' }, body: new Uint8Array() }
    if (path === '/loop')
      return { status: 302, headers: { location: path }, body: new Uint8Array() }
    const text = new TextDecoder().decode(await request.readBody(100))
    const echo = [method, path, text, headers['content-type'], headers['x-key']].join(' ')
    return { status: 200, headers: {}, body: new TextEncoder().encode(echo) }
  })
}

test('redirects are followed as in Node.js', async () => {
  const seen: string[] = []
  const client: ProcessMain = async () => {
    const headers = { 'content-type': 'a/b', 'x-key': 'k' }
    for (const status of [301, 302, 303, 307, 308]) {
      const request = { method: 'POST', headers, body: 'body' }
      const response = await fetch(`http://b/${status}`, request)
      seen.push(`${response.redirected} ${response.url} ${await response.text()}`)
    }
    const manual = await fetch('http://b/302', { redirect: 'manual' })
    seen.push(`${manual.redirected} ${manual.status}`)
    for (const [path, redirect] of [
      ['302', 'error'],
      ['loop', 'follow'],
    ] as const) {
      seen.push(
        await fetch(`http://b/${path}`, { redirect }).then(String, ({ cause }) => cause.message),
      )
    }
  }

  await smallWorld({ a: client, b: redirectServer }).run(5_000)

  const [asGet, asPost] = ['GET /end   k', 'POST /end body a/b k'].map(
    (echo) => `true http://b/end ${echo}`,
  )
  assert.deepEqual(seen, [
    asGet,
    asGet,
    asGet,
    asPost,
    asPost,
    'false 302',
    'unexpected redirect',
    'redirect count exceeded',
  ])
})

test('hundreds of requests at once start no real timer', async () => {
  let count = 0
  const world = smallWorld({
    a: async () => {
      const responses = await Promise.all(Array.from({ length: 260 }, () => fetch('http://b/')))
      count = (await Promise.all(responses.map((each) => each.text()))).length
      await fetch('http://b/')
    },
    b: redirectServer,
  })

  await world.run(1_000)

  assert.deepEqual([count, world.violations], [260, []])
})
