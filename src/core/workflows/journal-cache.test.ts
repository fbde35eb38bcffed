import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JournalCache } from './journal-cache.ts'
import { toJournal } from './stored-journal.ts'

const saved = { id: 'a', enqueuedAtMs: 1, commits: 3, checkpoint: '{"cycle":0,"hasArchive":true}' }

const journalOf = (output: string) =>
  toJournal(
    saved.checkpoint,
    JSON.stringify([{ name: 'ask', kind: 'step', position: 0, startedAtMs: 0, output }]),
  )

test('a journal is returned only if its row has not changed', () => {
  const cache = new JournalCache()
  const changes = [{}, { commits: 4 }, { checkpoint: '{"cycle":1}' }, { enqueuedAtMs: 2 }]
  const sizes = changes.map((change) => {
    cache.keep(saved, { journal: journalOf('1') })
    return cache.take({ ...saved, ...change })?.journal.size
  })

  assert.deepEqual(sizes, [1, undefined, undefined, undefined])
})

test('a full cache drops its oldest journal', () => {
  const cache = new JournalCache()
  const journal = journalOf('1'.repeat(30 * 1024 * 1024))
  const all = ['a', 'b', 'c'].map((id) => ({ ...saved, id }))
  for (const each of all) cache.keep(each, { journal })

  assert.deepEqual(
    all.map((each) => cache.take(each)?.journal.size),
    [undefined, 1, 1],
  )
})

test('the cache holds at most 1,000 runs', () => {
  const cache = new JournalCache()
  const journal = journalOf('1')
  for (let n = 0; n <= 1_000; n += 1) cache.keep({ ...saved, id: `${n}` }, { journal })

  assert.equal(cache.take({ ...saved, id: '0' }), undefined)
  assert.ok(cache.take({ ...saved, id: '1' }))
})
