/**
 * Keeps the table in `docs/reference/sweep.md` equal to the tested entries. To rewrite the table,
 * run this file with `UPDATE_TABLE=1`, and then format the page.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { type Entry, KINDS, listGroups, loadGroup } from './entry.ts'

const PAGE = new URL('../../../docs/reference/sweep.md', import.meta.url)
const TABLE = /^\| Library .*\n(?:\|.*\n)+/m
const HEADER = ['Library', 'Version', 'Kind', 'The application uses', 'Planted bug']

const PROJECTS = ['', 'tools/packages/build/', 'tools/packages/libraries/'].map(
  (path) => new URL(`../../../${path}`, import.meta.url),
)

function readLockedVersion(name: string, folder: URL): string | undefined {
  const lock: { readonly packages: Readonly<Record<string, { readonly version: string }>> } =
    JSON.parse(readFileSync(new URL('package-lock.json', folder), 'utf8'))
  return lock.packages[`node_modules/${name}`]?.version
}

function findMajorVersion(name: string, folder?: URL): string {
  const versions = (folder ? [folder] : PROJECTS).map((each) => readLockedVersion(name, each))
  const version =
    versions.findLast((each) => each !== undefined) ?? assert.fail(`${name} is missing`)
  return /^(?:0\.)?\d+/.exec(version)?.[0] ?? version
}

function toRow(entry: Entry): readonly string[] {
  const version =
    entry.package === undefined ? 'Node.js' : findMajorVersion(entry.package, entry.folder)
  return [entry.name, version, entry.kind, entry.uses, entry.bug]
}

function parseRow(line: string): readonly string[] {
  return line
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim())
}

test('the table lists exactly the tested entries', async () => {
  const entries = (await Promise.all(listGroups().map(loadGroup))).flat()
  const rows = KINDS.flatMap((kind) => entries.filter((each) => each.kind === kind)).map(toRow)
  if (process.env['UPDATE_TABLE'] === '1') {
    const lines = [HEADER, HEADER.map(() => '---'), ...rows].map(
      (row) => `| ${row.join(' | ')} |\n`,
    )
    const page = readFileSync(PAGE, 'utf8').replace(TABLE, () => lines.join(''))
    writeFileSync(PAGE, page)
  }

  const table = TABLE.exec(readFileSync(PAGE, 'utf8'))?.[0] ?? ''
  assert.deepEqual(table.trim().split('\n').slice(2).map(parseRow), rows)
})

test('every group has a test file', async () => {
  const testFiles = listGroups().map(async (group) => {
    const folder = (await loadGroup(group))[0]?.folder
    return folder
      ? new URL('sim.test.js', folder)
      : new URL(`${group}.slow.test.ts`, import.meta.url)
  })

  for (const file of await Promise.all(testFiles)) assert.ok(existsSync(file), file.href)
})
