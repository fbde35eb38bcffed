/** Channels on PostgreSQL, with two instances. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type RunningSystem, serve } from 'holdfast/services'
import { Client } from 'pg'
import { readEvents } from '../../../packages/dev/src/sim/cluster/streamed-responses.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { Behavior, createGallery, HEADERS } from '../../services/streaming/gallery.ts'

let instances: RunningSystem[]
let db: Client

async function say(album: string, ...texts: string[]): Promise<void> {
  const init = {
    method: 'POST',
    headers: { ...HEADERS, 'content-type': 'application/json' },
    body: JSON.stringify({ texts }),
  }
  await eventually(
    async () => (await fetch(`${instances[0]?.origin}/comments/${album}`, init)).ok,
    'the comment is saved',
  )
}

async function connect(album: string, id = '') {
  const events = readEvents(
    await fetch(`${instances[1]?.origin}/comments/${album}`, {
      headers: { ...HEADERS, 'last-event-id': id },
    }),
  )
  return async () => (await events.next()).value ?? assert.fail('the stream has ended')
}

for (const isolation of ['read committed', 'serializable'] as const) {
  suite(`channels under ${isolation}`, () => {
    before(async () => {
      const url = await freshPostgresUrl()
      const environment = {
        PORT: '0',
        DATABASE_URL_GALLERY: url,
        HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
        HOLDFAST_LOG_OUTPUT: 'none',
      }
      const start = () => serve(createGallery(new Behavior(), { isolation }), { environment })
      instances = [await start(), await start()]
      db = new Client(url)
      await db.connect()
    })
    after(() => Promise.all([db.end(), ...instances.map((each) => each.drain())]))

    test('a client that keeps reconnecting gets every event of concurrent writers once', async () => {
      let { id } = await (await connect('busy'))()
      const texts = Array.from({ length: 20 }, (_, index) => [`${index}a`, `${index}b`])
      const writes = Promise.all(texts.map((pair) => say('busy', ...pair)))
      const received: unknown[][] = []
      while (received.length < texts.length) {
        const next = await connect('busy', id)
        const pair = [await next(), await next()]
        received.push(pair.map(({ data }) => data))
        id = pair[1]?.id
      }
      await writes
      assert.deepEqual(new Set(received), new Set(texts))
    })

    test('events of the largest size arrive in order, across pages', async () => {
      const next = await connect('large')
      await next()
      const texts = ['a', 'é'.repeat(8_191), 'b', '"'.repeat(8_191), 'c']
      await say('large', ...texts)
      for (const text of texts) assert.equal((await next()).data, text)
    })

    test('a writer waits for an earlier one that has not committed', async () => {
      await say('slow', 'opening')
      const next = await connect('slow')
      await next()
      await db.query(
        `begin; select hf.push_events(array[channel], array['"first"']) from hf.pushed_event where data = '"opening"'`,
      )
      const second = say('slow', 'second')
      await eventually(
        async () =>
          (
            await db.query(
              'select from pg_locks where pg_backend_pid() = any(pg_blocking_pids(pid))',
            )
          ).rowCount !== 0,
        'it is blocked',
      )
      await db.query('commit')
      await second
      assert.deepEqual([(await next()).data, (await next()).data], ['first', 'second'])
    })

    test('a client reloads if a restore has given its number to another event', async () => {
      const next = await connect('restored')
      await next()
      await say('restored', 'lost')
      const { id } = await next()
      await db.query(`delete from hf.pushed_event where data = '"lost"'`)
      await say('restored', 'other', 'next')
      assert.equal((await next()).type, 'reload')
      assert.equal((await (await connect('restored', id))()).type, 'reload')
    })
  })
}
