import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ownFolder } from './state-dir.ts'

const rulesOf = (directory: string): string => readFileSync(join(directory, '.gitignore'), 'utf8')

test('O1: a new directory is left out of repositories, and the rules of one that was there stay', () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-own-'))
  try {
    writeFileSync(join(home, '.gitignore'), 'node_modules\n')

    ownFolder(home, 'logs')
    ownFolder(join(home, 'new'), 'sim')
    ownFolder(join(home, 'new'), 'logs')

    assert.equal(rulesOf(home), 'node_modules\n')
    assert.equal(rulesOf(join(home, 'new')), '*\n')
  } finally {
    rmSync(home, { recursive: true })
  }
})
