import assert from 'node:assert/strict'
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import manifest from '../../package.json' with { type: 'json' }
import { assertPeerVersion } from './peer-versions.ts'

function checkDrizzle(version: string | undefined): void {
  using project = mkdtempDisposableSync(join(tmpdir(), 'peers-'))
  const folder = join(project.path, 'node_modules', 'drizzle-orm')
  if (version !== undefined) {
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ version, exports: './index.js' }))
  }
  assertPeerVersion('drizzle-orm', pathToFileURL(join(project.path, 'main.js')).href)
}

test('no version of an optional package keeps an application from installing Holdfast', () => {
  assert.deepEqual(new Set(Object.values(manifest.peerDependencies)), new Set(['*']))
})

test('an adapter refuses a version that it does not support', () => {
  for (const version of ['0.44.7', '0.5.0', '1.0.0-beta.2'])
    assert.throws(() => checkDrizzle(version), /is installed, but .* needs at least 0\.45\.0/)
  for (const version of ['0.45.0', '0.100.1', undefined]) checkDrizzle(version)
})
