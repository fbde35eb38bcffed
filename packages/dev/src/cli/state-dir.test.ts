import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ensureStateFolder } from './state-dir.ts'

const readGitignore = (directory: string): string =>
  readFileSync(join(directory, '.gitignore'), 'utf8')

test('new-state-directory-is-ignored: a new directory is ignored by git, and an existing one keeps its .gitignore', () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-own-'))
  try {
    writeFileSync(join(home, '.gitignore'), 'node_modules\n')

    ensureStateFolder(home, 'logs')
    ensureStateFolder(join(home, 'new'), 'sim')
    ensureStateFolder(join(home, 'new'), 'logs')

    assert.equal(readGitignore(home), 'node_modules\n')
    assert.equal(readGitignore(join(home, 'new')), '*\n')
  } finally {
    rmSync(home, { recursive: true })
  }
})
