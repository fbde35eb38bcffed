/**
 * Keeps the tables in `docs/reference/sweep.md` equal to the tested entries. To rewrite the tables,
 * run this file with `UPDATE_TABLE=1`, and then format the page.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { type Entry, KINDS, listGroups, loadGroup } from './entry.ts'

const PAGE = new URL('../../../docs/reference/sweep.md', import.meta.url)
const TABLES = /^(?:(?:### .*\n\n)?Planted bug: .*\n\n(?:\|.*\n)+\n)+/m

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

function toRow(entry: Entry): string {
  const version =
    entry.package === undefined ? 'Node.js' : findMajorVersion(entry.package, entry.folder)
  return `| ${entry.name} | ${version} | ${entry.uses} |\n`
}

/** Returns a table for each bug that is planted in these entries. */
function toTables(entries: readonly Entry[]): string {
  const header = '| Library | Version | The application uses |\n| --- | --- | --- |\n'
  return [...Map.groupBy(entries, ({ bug }) => bug)]
    .map(([bug, group]) => `Planted bug: ${bug}.\n\n${header}${group.map(toRow).join('')}\n`)
    .join('')
}

test('the tables list exactly the tested entries', async () => {
  const entries = (await Promise.all(listGroups().map(loadGroup))).flat()
  const expected = KINDS.map(
    (kind) => `### ${kind}\n\n${toTables(entries.filter((each) => each.kind === kind))}`,
  ).join('')
  if (process.env['UPDATE_TABLE'] === '1') {
    const page = readFileSync(PAGE, 'utf8').replace(TABLES, () => expected)
    writeFileSync(PAGE, page)
  }

  const tables = TABLES.exec(readFileSync(PAGE, 'utf8'))?.[0] ?? ''
  assert.equal(tables.replaceAll(/ +/g, ' ').replaceAll(/-{3,}/g, '---'), expected)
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
