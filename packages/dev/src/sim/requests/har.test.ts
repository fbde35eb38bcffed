/**
 * Tests the conversion of HAR files to recordings, and the errors for invalid ones.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast'
import { convertHar } from './har.ts'
import { parseRecording } from './recording.ts'

const toList = (headers: object): object =>
  Object.entries(headers).map(([name, value]) => ({ name, value }))

function entry(path: string, { body = {}, headers = {}, reply = {}, cookie = '' } = {}): object {
  return {
    request: {
      method: 'POST',
      url: new URL(path, 'https://shop.test').href,
      headers: toList({ 'Content-Type': 'application/json', ...headers }),
      postData: { text: JSON.stringify(body) },
    },
    response: {
      status: 200,
      headers: toList({ 'Set-Cookie': cookie }),
      content: { text: JSON.stringify(reply) },
    },
  }
}

const convert = (...entries: readonly object[]) => convertHar({ log: { entries } }, 'a.har')

test('credentials are replaced, and the requests that carried them get a user', () => {
  const { requests } = convert(
    entry('/login', {
      body: { email: 'private@corp.test', password: 'private' },
      cookie: 'sid=private-1; Path=/',
    }),
    entry('/a?api_key=private-2', { headers: { Cookie: 'sid=private-1', 'X-Own': 'private' } }),
    entry('/reset/private0123456789ABCDEFGH', { headers: { Authorization: 'Basic private-3' } }),
    entry('/b', {
      body: {
        credentials: { value: 'private-4' },
        url: 'https://me:private@a.test/?token=private',
      },
    }),
  )

  assert.doesNotMatch(JSON.stringify(requests), /private/)
  assert.deepEqual(
    requests.map(({ user }) => user),
    ['user-1', 'user-1', 'user-2', undefined],
  )
  assert.equal(requests[0]?.signsIn, true)
})

test('credentials in other headers and in short parameters are not saved either', () => {
  const { requests, skipped } = convert(
    entry('/login?code=private&sig=private&key=private', { reply: { token: 'private-1' } }),
    entry('/a', { headers: { 'X-Auth-Token': 'private-1', 'X-Region': 'private', Accept: '*/*' } }),
  )

  assert.doesNotMatch(JSON.stringify(requests), /private/)
  assert.partialDeepStrictEqual(requests, [
    { user: 'user-1', signsIn: true },
    { user: 'user-1', tokenHeader: 'x-auth-token' },
  ])
  assert.deepEqual(skipped, ['the header x-region. Add it to `headers` if it is needed'])
})

test('a cookie and a CSRF token that rotate stay with their user', () => {
  const { requests } = convert(
    entry('/login', { cookie: 'sid=private-1', reply: { csrf: 'first' } }),
    entry('/a', {
      headers: { Cookie: 'sid=private-1', 'X-CSRF-Token': 'first' },
      cookie: 'sid=private-2',
      reply: { csrf: 'second' },
    }),
    entry('/b', { headers: { Cookie: 'sid=private-2', 'X-CSRF-Token': 'second' } }),
  )

  assert.partialDeepStrictEqual(requests[2], {
    user: 'user-1',
    headers: { 'x-csrf-token': '{{2.body.csrf}}' },
  })
  // A request that signs in gets no faults and no access check.
  assert.deepEqual(
    requests.map(({ signsIn }) => signsIn),
    [true, undefined, undefined],
  )
})

test('an ID refers to the response that had it, but an equal quantity does not', () => {
  const { requests } = convert(
    entry('/products', { reply: { id: 1 } }),
    entry('/orders', { body: { productId: 1, quantity: 1 }, reply: { id: 1 } }),
    entry('/orders/1/pay'),
  )

  assert.deepEqual(requests[1]?.body, { productId: '{{1.body.id}}', quantity: 1 })
  assert.equal(requests[2]?.request, 'POST /orders/{{2.body.id}}/pay')
})

test('requests to other hosts are left out, with the reason', () => {
  const { requests, skipped } = convert(entry('/a'), entry('https://ads.test/'), entry('/b'))

  assert.equal(requests.length, 2)
  assert.match(skipped.join(), /ads\.test/)
})

test('an invalid HAR file or recording is rejected with its location', () => {
  const receivers = { system: system('plain', { services: [] }), programs: ['app'], endpoints: [] }

  assert.throws(() => convert(entry('/a'), {}), /a\.har: log\.entries\[1\]/)
  for (const [change, message] of [
    [{ request: 'GET https://real.test/' }, /a\.json: requests\[0\]\.request/],
    [{ service: 'real.test' }, /requests\[0\] is for no service/],
    [{ body: '{{2.body.id}}' }, /requests\[0\] refers to request 2/],
    [{ usr: 'ada' }, /requests\[0\]\.usr/],
  ] as const)
    assert.throws(
      () =>
        parseRecording({ requests: [{ id: 1, request: 'GET /', ...change }] }, 'a.json', receivers),
      message,
    )
})
