/**
 * Tests that the license check of `npm run release -- check` finds what it must reject.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { findViolations, withDependencies } from '../../tools/check-licenses.ts'
import { project } from '../support/sim-project.ts'

test('a forbidden or missing license is found among indirect production dependencies', async (t) => {
  const manifests = {
    direct: { license: '(MIT OR GPL-3.0)', dependencies: { copyleft: '1', both: '1' } },
    copyleft: { license: 'AGPL-3.0' },
    both: { license: 'MIT AND GPL-3.0', peerDependencies: { unlicensed: '1' } },
    unlicensed: {},
    tool: { license: 'GPL-3.0' },
  }
  const root = { license: 'MIT', dependencies: { direct: '1' }, devDependencies: { tool: '1' } }
  const folder = await project(t, {
    'package.json': JSON.stringify(root),
    ...Object.fromEntries(
      Object.entries(manifests).map(([name, fields]) => [
        `node_modules/${name}/package.json`,
        JSON.stringify({ name, version: '1', ...fields }),
      ]),
    ),
  })

  const violations = findViolations(withDependencies([fileURLToPath(folder.url('package.json'))]))

  assert.deepEqual(violations, [
    'copyleft@1: "AGPL-3.0"',
    'both@1: "MIT AND GPL-3.0"',
    'unlicensed@1: undefined',
  ])
})
