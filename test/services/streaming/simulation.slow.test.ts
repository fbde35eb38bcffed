/** Uploads, downloads and channels under faults, while their buckets move. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { startTestSystem } from 'holdfast-dev/testing'
import { byLevel } from '../../support/level.ts'
import { findProtectedRun } from '../../support/seeds.ts'
import { Behavior, createGallery, HEADERS } from './gallery.ts'
import { fillAlbum } from './workload.ts'

const studio = createGallery(new Behavior(), { isSharded: true })

test('each upload is announced once and in order, without a reload', async () => {
  await findProtectedRun(
    {
      recorded: 1,
      searchUpTo: byLevel({ push: 20, full: 2 }),
      isReached: ({ faultsFired }) => 'shard-move' in faultsFired,
    },
    (seeds: readonly number[]) =>
      simulate(studio, {
        workload: async (w) =>
          void (await Promise.all(['x', 'y', 'z'].map((album) => fillAlbum(w, album)))),
        instances: { gallery: 2 },
        faults: ['shard-move', 'shard-revert', 'response-loss', 'duplicate', 'crash'],
        faultDuration: '8s',
        seeds,
      }),
  )
})

test('a push to a channel of another bucket fails instead of being lost', async () => {
  await using app = await startTestSystem(studio)
  const json = { texts: ['hello'], to: 'y' }
  await assert.rejects(
    app.fetch('/comments/x', { method: 'POST', headers: HEADERS, json }),
    /handler's shard key/,
  )
})
