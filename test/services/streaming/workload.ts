/** A simulated client that uploads photos, listens for them, and downloads their list. */
import assert from 'node:assert/strict'
import { readEvents, type WorkloadContext } from 'holdfast-dev/sim'
import { filePart, FORM_HEADERS, formOf, HEADERS, textPart } from './gallery.ts'

const TITLES = ['a', 'b', 'c', 'd', 'e']

export async function fillAlbum(w: WorkloadContext, album: string): Promise<void> {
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
