import assert from 'node:assert/strict'
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { placeOf } from './source-location.ts'

test('a place is the end of the path, whichever way the frame is written', () => {
  const places = [
    ['at f (file:///srv/my%20shop/app.ts?holdfast=3:12:5)', 'my shop/app.ts:12'],
    ['at async Promise.all (/srv/my shop/app.cjs:12:5)', 'my shop/app.cjs:12'],
    ['at /srv/my shop/app.cjs:12:5', 'my shop/app.cjs:12'],
    ['at async file:///srv/shop/app.ts:12:5', 'shop/app.ts:12'],
    ['file:///srv/shop/app.ts:12', 'shop/app.ts:12'],
    ['at f (/srv/100%/app.cjs:12:5)', '100%/app.cjs:12'],
    ['file:///srv/100%/app.ts:12', '100%/app.ts:12'],
  ] as const

  for (const [line, place] of places) assert.equal(placeOf(`Error: oh\n    ${line}`), place, line)
})

test('a message that ends like a path is no place', () => {
  const stack = 'Error: no page at /100%:1\n    at f (file:///srv/shop/app.ts:12:5)'

  assert.equal(placeOf(stack), 'shop/app.ts:12')
})

test('frames of Holdfast are its own in a folder with a space, too', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'my projects '))
  try {
    const copy = join(folder, 'observe', 'place.mts')
    mkdirSync(join(folder, 'observe'))
    copyFileSync(fileURLToPath(new URL('source-location.ts', import.meta.url)), copy)
    // It is the same module in another folder.
    const there = (await import(pathToFileURL(copy).href)) as { readonly placeOf: typeof placeOf }
    const own = `at f (${pathToFileURL(copy).href}:12:5)`

    assert.equal(there.placeOf(`${own}\n    at g (file:///srv/shop/app.ts:7:1)`), 'shop/app.ts:7')
  } finally {
    rmSync(folder, { recursive: true })
  }
})
