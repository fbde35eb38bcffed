import assert from 'node:assert/strict'
import { test } from 'node:test'
import manifest from '../../package.json' with { type: 'json' }

test('the runtime pins no dependency, and installs no OpenTelemetry package', () => {
  for (const [name, range] of Object.entries(manifest.dependencies)) {
    assert.match(range, /^\^/, name)
    assert.doesNotMatch(name, /opentelemetry/)
  }
})

test('optional packages are declared only in peerDependenciesMeta, which npm does not resolve (ADR 0109)', () => {
  assert.deepEqual(manifest.peerDependencies, { '@opentelemetry/api': '*' })
  assert.ok(Object.values(manifest.peerDependenciesMeta).every(({ optional }) => optional))
})
