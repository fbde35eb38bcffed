import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ofOneRequest } from '../../../../holdfast/src/rpc/index.ts'
import { smallWorld } from '../../../../../test/support/small-world.ts'
import type { Program } from '../process/process.ts'

/** What fetch threw: the code of its cause, and what Holdfast reads from it. */
async function failureOf(url: string): Promise<unknown> {
  const error: unknown = await fetch(url).catch((thrown: unknown) => thrown)
  const { cause } = error as { readonly cause: { readonly code: string } }
  return [cause.code, ofOneRequest(error).means]
}

test('a failure has the code that Node gives it, so that who was refused may ask again', async () => {
  const seen: unknown[] = []
  const asks: Program = async () => {
    seen.push(await failureOf('http://nowhere/'), await failureOf('http://b/'))
    seen.push(await failureOf('http://b/'))
  }

  await smallWorld({ a: asks, b: () => {} }, { plan: ['reset:a>b#1'] }).run(1_000)

  assert.deepEqual(seen, [
    ['ENOTFOUND', 'unsent'],
    ['ECONNREFUSED', 'unsent'],
    ['ECONNRESET', 'unknown'],
  ])
})

/** Answers `/302` with that status and the place `/end`, and everything else with what was asked. */
const redirecting: Program = async ({ world, name }) => {
  await world.network.listen({ host: name, port: 80 }, async (request) => {
    const { method, path, headers } = request
    const status = Number(path.slice(1))
    if (status > 0) return { status, headers: { location: 'end' }, body: new Uint8Array() }
    if (path === '/loop')
      return { status: 302, headers: { location: path }, body: new Uint8Array() }
    const text = new TextDecoder().decode(await request.readBody(100))
    const said = [method, path, text, headers['content-type'], headers['x-key']].join(' ')
    return { status: 200, headers: {}, body: new TextEncoder().encode(said) }
  })
}

test('redirects are followed, as Node follows them', async () => {
  const seen: string[] = []
  const asks: Program = async () => {
    const headers = { 'content-type': 'a/b', 'x-key': 'k' }
    for (const status of [301, 302, 303, 307, 308]) {
      const request = { method: 'POST', headers, body: 'body' }
      const response = await fetch(`http://b/${status}`, request)
      seen.push(`${response.redirected} ${response.url} ${await response.text()}`)
    }
    const kept = await fetch('http://b/302', { redirect: 'manual' })
    seen.push(`${kept.redirected} ${kept.status}`)
    for (const [path, redirect] of [
      ['302', 'error'],
      ['loop', 'follow'],
    ] as const) {
      seen.push(
        await fetch(`http://b/${path}`, { redirect }).then(String, ({ cause }) => cause.message),
      )
    }
  }

  await smallWorld({ a: asks, b: redirecting }).run(5_000)

  const [got, posted] = ['GET /end   k', 'POST /end body a/b k'].map(
    (said) => `true http://b/end ${said}`,
  )
  assert.deepEqual(seen, [
    got,
    got,
    got,
    posted,
    posted,
    'false 302',
    'unexpected redirect',
    'redirect count exceeded',
  ])
})
