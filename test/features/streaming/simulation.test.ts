/** Uploads, downloads and channels under faults, while their buckets move. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readEvents, simulate, type WorkloadContext } from 'holdfast-dev/sim'
import { startTestSystem } from 'holdfast-dev/testing'
import {
  Behavior,
  createGallery,
  filePart,
  FORM_HEADERS,
  formOf,
  HEADERS,
  textPart,
} from './gallery.ts'

const studio = createGallery(new Behavior(), { isSharded: true })
const TITLES = ['a', 'b', 'c', 'd', 'e']

async function fillAlbum(w: WorkloadContext, album: string): Promise<void> {
  const send = async (path: string, init: RequestInit): Promise<Response> => {
    for (; ; await w.sleep('500ms')) {
      const signal = AbortSignal.timeout(4_000)
      const response = await fetch(`http://gallery${path}/${album}`, { ...init, signal }).catch(
        () => undefined,
      )
      if (response?.ok === true) return response
    }
  }
  const received: unknown[] = []
  let lastId = ''
  const listenUntil = async (count: number): Promise<void> => {
    while (received.length < count) {
      for await (const { id = '', data } of readEvents(
        await send('/comments', { headers: { ...HEADERS, 'last-event-id': lastId } }),
      )) {
        lastId = id
        received.push(data)
      }
    }
  }
  const uploadAll = async (): Promise<void> => {
    for (const title of TITLES) {
      await send('/photos', {
        method: 'POST',
        headers: FORM_HEADERS,
        body: formOf(textPart('title', title), filePart('x')),
      })
      await w.sleep('1s')
    }
  }
  await listenUntil(1)
  await Promise.all([uploadAll(), listenUntil(1 + TITLES.length)])
  assert.deepEqual(received, [{}, ...TITLES])
  assert.equal(
    await (await send('/photos', { headers: HEADERS })).text(),
    `title\n${TITLES.join('\n')}\n`,
  )
}

test('each upload is announced once and in order, without a reload', async () => {
  const { violations, faultsFired } = await simulate(studio, {
    workload: async (w) =>
      void (await Promise.all(['x', 'y', 'z'].map((album) => fillAlbum(w, album)))),
    instances: { gallery: 2 },
    faults: ['shard-move', 'shard-revert', 'response-loss', 'duplicate', 'crash'],
    faultDuration: '8s',
    seeds: 2,
  })
  assert.deepEqual(violations, [])
  assert.ok((faultsFired['shard-move'] ?? 0) > 0)
})

test('a push to a channel of another bucket fails instead of being lost', async () => {
  await using app = await startTestSystem(studio)
  const json = { texts: ['hello'], to: 'y' }
  await assert.rejects(
    app.fetch('/comments/x', { method: 'POST', headers: HEADERS, json }),
    /handler's shard key/,
  )
})
