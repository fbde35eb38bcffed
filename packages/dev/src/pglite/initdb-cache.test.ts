import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { freshFiles } from './initdb-cache.ts'

const folder = mkdtempSync(join(tmpdir(), 'hf-fresh-files-'))
after(() => rmSync(folder, { recursive: true }))

test('F1: what one process made is whole under its name, and the next process reads it', async () => {
  const made = await freshFiles(['-one'], async () => new Blob(['made']), folder)
  const [name = ''] = readdirSync(folder)
  // Other arguments stand for the next process, because this one remembers.
  writeFileSync(join(folder, name.replace('-one', '-two')), readFileSync(join(folder, name)))
  const read = await freshFiles(['-two'], () => assert.fail('it is there'), folder)

  assert.equal(await made.text(), 'made')
  assert.equal(await read.text(), 'made')
})

test('F2: where nothing can be kept it is made once in each process', async () => {
  const nowhere = join(folder, readdirSync(folder)[0] ?? '', 'below a file')
  let times = 0
  const make = async (): Promise<Blob> => new Blob([`made ${(times += 1)}`])

  await freshFiles([], make, nowhere)
  const again = await freshFiles([], make, nowhere)

  assert.equal(await again.text(), 'made 1')
})
