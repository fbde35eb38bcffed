/**
 * Higher layers add members to the core's interfaces with `declare module`. In the repository's own program, the core
 * could use such a member without an import, which the architecture test would not see.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPackageSource } from '../architecture/rule.ts'
import { read } from '../architecture/source.ts'
import { findCompileErrors } from '../support/compile.ts'

/** Replaces the only module that the core imports from above. */
const CITUS = `
import type { Database } from '../../core/db/database.ts'
export declare function openCitus(connections: unknown, world: unknown): Promise<Database>
`

const UPWARD = `
import type { BasePrepareContext } from './core/model/handler.ts'
export type Call = BasePrepareContext['call']
`

test('the core compiles by itself, and a use of a member from above does not', () => {
  const core = read('src/core/**/*.ts').filter(isPackageSource)

  const errors = findCompileErrors('core-alone', {
    ...Object.fromEntries(core.map(({ path, text }) => [path, text])),
    'src/extensions/citus/open-citus.ts': CITUS,
    'src/upward.ts': UPWARD,
  })

  assert.deepEqual(
    errors.map(({ file, message }) => `${file}: ${message}`),
    [
      "src/upward.ts: TS2339: Property 'call' does not exist on type 'BasePrepareContext<unknown>'.",
    ],
  )
})
