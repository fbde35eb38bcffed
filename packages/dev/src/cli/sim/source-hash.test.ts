import assert from 'node:assert/strict'
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { printOfCode } from './source-hash.ts'

async function folderWith(files: Readonly<Record<string, string>>): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-print-'))
  await mkdir(join(folder, 'node_modules'))
  await mkdir(join(folder, 'below'))
  await Promise.all(
    Object.entries(files).map(async ([name, text]) => writeFile(join(folder, name), text)),
  )
  return folder
}

const SOURCES = { 'system.ts': 'one', 'below/0001.sql': 'two' }

async function printOf(files: Readonly<Record<string, string>>): Promise<string> {
  const folder = await folderWith(files)
  try {
    return await printOfCode(folder)
  } finally {
    await rm(folder, { recursive: true })
  }
}

test('Q1: the same sources have one print, wherever they lie, and others have another', async () => {
  const print = await printOf(SOURCES)

  assert.match(print, /^[0-9a-f]{8}$/)
  assert.equal(await printOf(SOURCES), print)
  assert.notEqual(await printOf({ ...SOURCES, 'below/0001.sql': 'three' }), print)
  assert.notEqual(await printOf({ 'other.ts': 'one', 'below/0001.sql': 'two' }), print)
})

test('Q2: packages, hidden files and what is no source do not count', async () => {
  const more = { 'node_modules/x.js': '1', '.env.json': '2', 'README.md': '3', 'x.log': '4' }

  assert.equal(await printOf({ ...SOURCES, ...more }), await printOf(SOURCES))
})

test('Q2: a folder that this user may not read does not count, such as that of a database', async () => {
  const folder = await folderWith(SOURCES)
  await chmod(folder, 0o755)
  await mkdir(join(folder, 'pgdata'), { mode: 0 })
  const isRoot = process.geteuid?.() === 0
  // Root may read everything, so somebody else asks.
  if (isRoot) process.seteuid?.(65_534)
  try {
    assert.equal(await printOfCode(folder), await printOf(SOURCES))
  } finally {
    if (isRoot) process.seteuid?.(0)
    await rm(folder, { recursive: true })
  }
})
