import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import manifest from '../../package.json' with { type: 'json' }
import { rowsOf, sectionsOf } from './docs/page.ts'
import { VERSIONS } from '../package/environments/versions.ts'
import { LIBRARIES } from '../package/libraries/versions.ts'

const BROKER_CLIENTS = ['@platformatic/kafka', '@redis/client'] as const

test('the support page lists exactly the versions of libraries that are tested', () => {
  const sections = sectionsOf(readFileSync('docs/reference/support.md', 'utf8'))
  const clients = rowsOf(sections.get('For services') ?? '').filter(([name]) => name?.[0] === '`')

  assert.deepEqual(
    [...rowsOf(sections.get('Libraries') ?? ''), ...clients],
    [
      ...Object.entries(LIBRARIES).map(([name, versions]) => [`\`${name}\``, ...versions]),
      ...BROKER_CLIENTS.map((name) => [`\`${name}\``, manifest.devDependencies[name]]),
    ],
  )
})

test('the support page lists exactly the versions of runtimes and tools that are tested', () => {
  const section = sectionsOf(readFileSync('docs/reference/support.md', 'utf8')).get('Runtime')

  assert.deepEqual(new Set(section?.match(/\d+\.\d+\.\d+/g)), new Set(Object.values(VERSIONS)))
})
