import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { findUserLocation } from './source-location.ts'

test('the location is the last two path segments and the line, in every stack frame format', () => {
  const cases = [
    ['at f (file:///srv/my%20shop/app.ts?holdfast=3:12:5)', 'my shop/app.ts:12'],
    ['at async Promise.all (/srv/my shop/app.cjs:12:5)', 'my shop/app.cjs:12'],
    ['at /srv/my shop/app.cjs:12:5', 'my shop/app.cjs:12'],
    ['at async file:///srv/shop/app.ts:12:5', 'shop/app.ts:12'],
    ['file:///srv/shop/app.ts:12', 'shop/app.ts:12'],
    ['at f (/srv/100%/app.cjs:12:5)', '100%/app.cjs:12'],
    ['file:///srv/100%/app.ts:12', '100%/app.ts:12'],
  ] as const

  for (const [line, location] of cases)
    assert.equal(findUserLocation(`Error: oh\n    ${line}`), location, line)
})

test('an error message that ends like a path is not treated as a location', () => {
  const stack = 'Error: no page at /100%:1\n    at f (file:///srv/shop/app.ts:12:5)'

  assert.equal(findUserLocation(stack), 'shop/app.ts:12')
})

test('Holdfast frames are recognized in a directory whose name contains a space', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'my projects '))
  try {
    for (const file of ['telemetry/source-location.ts', 'base/modules/module-root.ts'])
      cpSync(new URL(`../${file}`, import.meta.url), join(folder, 'core', file))
    const copy = join(folder, 'core/telemetry/source-location.ts')
    // The copy has the same exports as the original module.
    const copied = (await import(pathToFileURL(copy).href)) as {
      readonly findUserLocation: typeof findUserLocation
    }
    const frameworkFrame = `at f (${pathToFileURL(copy).href}:12:5)`

    assert.equal(
      copied.findUserLocation(`${frameworkFrame}\n    at g (file:///srv/shop/app.ts:7:1)`),
      'shop/app.ts:7',
    )
  } finally {
    rmSync(folder, { recursive: true })
  }
})
