import assert from 'node:assert/strict'
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { hashSources } from './source-hash.ts'

async function createFolder(files: Readonly<Record<string, string>>): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-print-'))
  await mkdir(join(folder, 'node_modules'))
  await mkdir(join(folder, 'below'))
  await Promise.all(
    Object.entries(files).map(async ([name, text]) => writeFile(join(folder, name), text)),
  )
  return folder
}

const SOURCES = { 'system.ts': 'one', 'below/0001.sql': 'two' }

async function hashFiles(files: Readonly<Record<string, string>>): Promise<string> {
  const folder = await createFolder(files)
  try {
    return await hashSources(folder)
  } finally {
    await rm(folder, { recursive: true })
  }
}

test('source-hash-ignores-location: the hash depends on file names and contents, but not on the location of the folder', async () => {
  const hash = await hashFiles(SOURCES)

  assert.match(hash, /^[0-9a-f]{8}$/)
  assert.equal(await hashFiles(SOURCES), hash)
  assert.notEqual(await hashFiles({ ...SOURCES, 'below/0001.sql': 'three' }), hash)
  assert.notEqual(await hashFiles({ 'other.ts': 'one', 'below/0001.sql': 'two' }), hash)
})

test('only-source-is-hashed: packages, hidden files and files that are not source code are ignored', async () => {
  const more = { 'node_modules/x.js': '1', '.env.json': '2', 'README.md': '3', 'x.log': '4' }

  assert.equal(await hashFiles({ ...SOURCES, ...more }), await hashFiles(SOURCES))
})

test('only-source-is-hashed: an unreadable folder, such as a database directory, is ignored', async () => {
  const folder = await createFolder(SOURCES)
  await chmod(folder, 0o755)
  await mkdir(join(folder, 'pgdata'), { mode: 0 })
  const isRoot = process.geteuid?.() === 0
  // Root can read everything, so switch to an unprivileged user.
  if (isRoot) process.seteuid?.(65_534)
  try {
    assert.equal(await hashSources(folder), await hashFiles(SOURCES))
  } finally {
    if (isRoot) process.seteuid?.(0)
    await rm(folder, { recursive: true })
  }
})
