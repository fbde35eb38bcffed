/** Runs the example Conduit with its feed on Citus. Only the declaration and one migration are added. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { serve, system } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { readEvents } from 'holdfast-dev/testing'
import { feedService } from '../../examples/conduit/feed/service.ts'
import { conduit } from '../../examples/conduit/system.ts'
import { startCitus } from '../support/citus-cluster.ts'
import { writeMigrations } from '../support/citus-services.ts'
import { eventually } from '../support/eventually.ts'

const DISTRIBUTE = `
  alter table entries drop constraint entries_pkey;
  alter table entries add primary key (author_id, article_id);
  select create_distributed_table('follows', 'author_id');
  select create_distributed_table('entries', 'author_id', colocate_with => 'follows')`

const folder = new URL('../../examples/conduit/feed/migrations/', import.meta.url)
const files = readdirSync(folder).map((name) => readFileSync(new URL(name, folder), 'utf8'))
const migrations = writeMigrations(...files, DISTRIBUTE)
const feed = { ...feedService, db: distributed({ ...feedService.db, migrations }) }
const services = conduit.services.map((each) => (each === feedService ? feed : each))

test("Conduit's feed follows its authors on Citus", async () => {
  await using citus = await startCitus()
  const { url } = citus.coordinator
  await citus.query('create database others')
  const running = await serve(system('conduit', { services, http: { basePath: '/api' } }), {
    environment: {
      PORT: '0',
      HOLDFAST_LOG_OUTPUT: 'none',
      HOLDFAST_JWT_SECRET: randomUUID(),
      DATABASE_URL: new URL('others', url).href,
      DATABASE_URL_FEED: url,
    },
  })
  await using cleanup = new AsyncDisposableStack()
  cleanup.defer(() => running.drain())
  const request = (token: string, route: string, json?: object): Promise<Response> => {
    const [method = '', path] = route.split(' ')
    const headers = new Headers({ 'content-type': 'application/json' })
    if (token !== '') headers.set('authorization', `Token ${token}`)
    return fetch(`${running.origin}/api${path}`, { method, headers, body: JSON.stringify(json) })
  }
  const send = async (...args: Parameters<typeof request>) =>
    JSON.parse((await (await request(...args)).text()) || '{}')
  const register = async (username: string): Promise<string> => {
    const user = { username, email: `${username}@example.com`, password: 'analytical' }
    return (await send('', 'POST /users', { user })).user.token
  }
  const reader = await register('reader')
  const hasArticles = (count: number) => async () =>
    (await send(reader, 'GET /articles/feed')).articlesCount === count
  const live = readEvents(await request(reader, 'GET /articles/feed/live'))
  await live.next()

  for (const [index, name] of ['ada', 'ben', 'cy', 'di'].entries()) {
    const author = await register(name)
    await send(reader, `POST /profiles/${name}/follow`)
    await eventually(async () => {
      return (await citus.query('select author_id from follows')).length > index
    }, 'the follow has arrived')
    const article = { title: `By ${name}`, description: 'Notes', body: 'Text' }
    const { slug } = (await send(author, 'POST /articles', { article })).article
    assert.deepEqual((await live.next()).value?.data, { slug })
    assert.ok(await hasArticles(index + 1)())
  }
  await live.return(undefined)
  await send(reader, 'DELETE /profiles/ada/follow')

  await eventually(hasArticles(3), 'the feed has dropped an author')
  const tables = await citus.query(
    "select from citus_tables where citus_table_type = 'distributed'",
  )
  assert.equal(tables.length, 2)
})
