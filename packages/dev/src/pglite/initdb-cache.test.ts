import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { getCachedInitdbFiles } from './initdb-cache.ts'

const folder = mkdtempSync(join(tmpdir(), 'hf-fresh-files-'))
after(() => rmSync(folder, { recursive: true }))

test('initdb-cache-is-versioned: a cache entry written by one process is complete and is read by the next', async () => {
  const created = await getCachedInitdbFiles(['-one'], async () => new Blob(['made']), folder)
  const [name = ''] = readdirSync(folder)
  // Different arguments simulate a new process, because this one also caches in memory.
  writeFileSync(join(folder, name.replace('-one', '-two')), readFileSync(join(folder, name)))
  const read = await getCachedInitdbFiles(
    ['-two'],
    () => assert.fail('expected a cache hit'),
    folder,
  )

  assert.equal(await created.text(), 'made')
  assert.equal(await read.text(), 'made')
})

test('initdb-cache-is-optional: with an unwritable cache, the files are created once per process', async () => {
  const unwritable = join(folder, readdirSync(folder)[0] ?? '', 'below a file')
  let calls = 0
  const create = async (): Promise<Blob> => new Blob([`made ${(calls += 1)}`])

  await getCachedInitdbFiles([], create, unwritable)
  const again = await getCachedInitdbFiles([], create, unwritable)

  assert.equal(await again.text(), 'made 1')
})
