/** Runs the test that a newcomer writes first, with the files of `docs/library/README.md` as they are printed. */
import assert from 'node:assert/strict'
import { readFile, symlink } from 'node:fs/promises'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { blocksOf } from '../../repository/docs/page.ts'
import { project } from '../../support/sim-project.ts'

test("the test in the library's guide passes", async (t) => {
  const blocks = blocksOf(await readFile('docs/library/README.md', 'utf8'))
  const named = blocks.map(({ text }) => [/^\S+ file: (\S+)\n/.exec(text)?.[1] ?? 'unnamed', text])
  const files = await project(t, Object.fromEntries(named))
  await symlink(resolve('node_modules'), files.url('node_modules'))

  const { code, output } = await files.node('collect.test.ts')

  assert.equal(code, 0, output)
  assert.match(output, /an invoice is void/)
})
