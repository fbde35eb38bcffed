/**
 * Checks that the README of each package refers only to files that the packed packages contain.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { linksOf } from './docs/page.ts'

const FOLDERS = {
  holdfast: 'packages/holdfast',
  'holdfast-dev': 'packages/dev',
  'holdfast-console': 'packages/console',
  'create-holdfast': 'packages/create-holdfast',
}

/** The build copies `LICENSE` and `docs` from the repository's root. */
function isPacked(folder: string, path: string): boolean {
  const { files } = JSON.parse(readFileSync(`${folder}/package.json`, 'utf8')) as {
    readonly files: readonly string[]
  }
  if (path === 'LICENSE' || path === 'README.md') return true
  return path.startsWith('docs/') && files.includes('docs') && existsSync(path)
}

for (const [name, folder] of Object.entries(FOLDERS)) {
  test(`the README of ${name} refers only to packed files`, () => {
    const text = readFileSync(`${folder}/README.md`, 'utf8')
    const links = linksOf(text).filter((link) => !link.startsWith('https:'))
    const pointers = text.match(/(?<=`node_modules\/holdfast-dev\/)[^`]+/g) ?? []

    const missing = [
      ...links.filter((link) => !isPacked(folder, link)),
      ...pointers.filter((path) => !isPacked(FOLDERS['holdfast-dev'], path)),
    ]

    assert.deepEqual(missing, [])
    assert.ok([...links, ...pointers].includes('docs/start/tutorial.md'))
  })
}
