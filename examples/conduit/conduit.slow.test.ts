/**
 * Tests Conduit through its public routes. `npm run test:extended -- realworld` runs RealWorld's own suite.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { readEvents, startTestSystem } from 'holdfast-dev/testing'
import { conduit } from './system.ts'

const app = await startTestSystem(conduit)
after(() => app.stop())

const DRAFT = { title: 'On engines', description: 'Notes', body: 'Text' }

/** Returns a function that sends requests such as `GET /user`, and carries receipts as a generated client does. */
function browser(token?: string) {
  const receipts = new Set<string>()
  return async (route: string, json?: object) => {
    const [method = '', path] = route.split(' ')
    const headers = new Headers({ 'holdfast-receipts': [...receipts].join() || 'none' })
    if (token !== undefined) headers.set('authorization', `Token ${token}`)
    const response = await app.fetch(`/api${path}`, { method, headers, json })
    for (const entry of response.headers.get('holdfast-receipts')?.split(/,\s*/) ?? []) {
      if (entry.startsWith('-')) receipts.delete(entry.slice(1))
      else receipts.add(entry)
    }
    return { status: response.status, ...JSON.parse((await response.text()) || '{}') }
  }
}

const anonymous = browser()

/** Adds a user without a password, which would be slow to hash. */
async function signIn(username: string) {
  const [user] = await app.sql('users')`
    insert into users values (gen_random_uuid(), ${username}, ${`${username}@example.com`}, '') returning id`
  return browser(app.token({ sub: String(user?.['id']) }))
}

test('a user registers, logs in, and has a token that expires', async () => {
  const user = { username: 'ada', email: 'Ada@example.com', password: 'analytical' }
  await anonymous('POST /users', { user })

  const wrong = await anonymous('POST /users/login', { user: { ...user, password: 'other' } })
  const ada = browser((await anonymous('POST /users/login', { user })).user.token)

  assert.deepEqual(wrong, { status: 401, errors: { credentials: ['invalid'] } })
  assert.equal((await ada('GET /user')).user.email, 'ada@example.com')
  await app.advance('25h')
  assert.deepEqual(await ada('GET /user'), { status: 401, errors: { token: ['is invalid'] } })
})

test("errors have RealWorld's format", async () => {
  const ben = await signIn('ben')
  await signIn('bo')

  assert.deepEqual(await anonymous('GET /user'), { status: 401, errors: { token: ['is missing'] } })
  assert.deepEqual(await ben('PUT /user', { user: { username: 'bo' } }), {
    status: 409,
    errors: { username: ['has already been taken'] },
  })
  assert.deepEqual(await ben('POST /articles', { article: { ...DRAFT, tagList: [' '] } }), {
    status: 422,
    errors: { tagList: ["can't be blank"] },
  })
})

test('only the author changes an article or removes a comment', async () => {
  const [cy, di] = [await signIn('cy'), await signIn('di')]
  const path = `/articles/${(await cy('POST /articles', { article: DRAFT })).article.slug}`
  const { comment } = await cy(`POST ${path}/comments`, { comment: { body: 'First' } })

  assert.equal((await di(`PUT ${path}`, { article: { body: 'Mine' } })).status, 403)
  assert.equal((await di(`DELETE ${path}`)).status, 403)
  assert.equal((await di(`DELETE ${path}/comments/${comment.id}`)).status, 403)
  assert.deepEqual((await di(`GET ${path}/comments`)).comments, [comment])
  assert.match((await cy(`PUT ${path}`, { article: { title: 'New' } })).article.slug, /^new-/)
})

test('the feed shows a follow and an unfollow at once', async () => {
  const [ed, flo] = [await signIn('ed'), await signIn('flo')]
  await ed('POST /articles', { article: DRAFT })
  await app.settle()

  await flo('POST /profiles/ed/follow')
  const { articles } = await flo('GET /articles/feed')
  await flo('DELETE /profiles/ed/follow')

  assert.equal((await flo('GET /articles/feed')).articlesCount, 0)
  assert.deepEqual(articles[0].author, { username: 'ed', bio: null, image: null, following: true })
})

test('articles are found by tag, author and favorite', async () => {
  const gus = await signIn('gus')
  const { article } = await gus('POST /articles', { article: { ...DRAFT, tagList: ['steam'] } })
  await gus('POST /articles', { article: DRAFT })
  await gus(`POST /articles/${article.slug}/favorite`)

  const counts = { 'tag=steam': 1, 'author=gus': 2, 'favorited=gus': 1, 'author=nobody': 0 }
  for (const [filter, count] of Object.entries(counts))
    assert.equal((await anonymous(`GET /articles?${filter}`)).articlesCount, count, filter)
})

test('a cursor continues after a comment that has been removed', async () => {
  const hal = await signIn('hal')
  const { article } = await hal('POST /articles', { article: DRAFT })
  const path = `/articles/${article.slug}/comments`
  for (const body of ['one', 'two']) await hal(`POST ${path}`, { comment: { body } })

  const first = await hal(`GET ${path}?limit=1`)
  await hal(`DELETE ${path}/${first.comments[0].id}`)
  const second = await hal(`GET ${path}?limit=1&cursor=${first.nextCursor}`)

  assert.deepEqual([second.comments[0].body, second.nextCursor], ['two', undefined])
})

async function headersOf(username: string) {
  const [user] = await app.sql('users')`select id from users where username = ${username}`
  return { authorization: `Token ${app.token({ sub: String(user?.['id']) })}` }
}

test('an avatar becomes the image of the profile', async () => {
  const ida = await signIn('ida')
  const body = new Blob(['picture'], { type: 'image/png' })
  await app.fetch('/api/user/avatar', { method: 'PUT', headers: await headersOf('ida'), body })

  const { image } = (await anonymous('GET /profiles/ida')).profile
  assert.equal(await (await app.fetch(image)).text(), 'picture')
  assert.equal((await ida('PUT /user', { user: { image } })).status, 200)
})

test('a follower hears of a new article, and only its author gets the export', async () => {
  const [jo, kim] = [await signIn('jo'), await signIn('kim')]
  await kim('POST /profiles/jo/follow')
  await app.settle()
  const live = readEvents(
    await app.fetch('/api/articles/feed/live', { headers: await headersOf('kim') }),
  )
  await live.next()
  const { slug } = (await jo('POST /articles', { article: { ...DRAFT, body: '="a"' } })).article
  assert.deepEqual((await live.next()).value?.data, { slug })

  const path = `/exports/${(await jo('POST /exports')).id}`
  const get = async (suffix: string) =>
    (await app.fetch(`/api${path}${suffix}`, { headers: await headersOf('jo') })).text()
  assert.match(await get('/progress'), /{"status":"completed","articles":1}/)
  assert.equal((await get('')).split('\r\n')[1], `"${slug}","On engines","Notes","'=""a"""`)
  for (const suffix of ['', '/progress'])
    assert.equal((await kim(`GET ${path}${suffix}`)).status, 404)
})
