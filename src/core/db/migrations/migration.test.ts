import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../base/errors/error.ts'
import { checksumOf, parseMigrations } from './migration.ts'

const isInvalidError = (pattern: RegExp) => (error: unknown) =>
  isHoldfastError(error, 'HF_MIGRATION_INVALID') && pattern.test(error.message)

test('migrations are sorted by number, and other files are skipped', () => {
  const migrations = parseMigrations([
    { fileName: '0010_ten.sql', text: 'select 10' },
    { fileName: 'README.md', text: 'words' },
    { fileName: '0002_two-and_half.sql', text: 'select 2' },
  ])

  assert.deepEqual(migrations, [
    { number: 2, name: 'two-and_half', sql: 'select 2' },
    { number: 10, name: 'ten', sql: 'select 10' },
  ])
})

test('the error lists every file with an invalid name', () => {
  const files = ['1_a.sql', '0001 b.sql', '0002_fine.sql'].map((fileName) => ({
    fileName,
    text: '',
  }))

  assert.throws(() => parseMigrations(files), isInvalidError(/1_a\.sql, 0001 b\.sql/))
})

test('a duplicate number is rejected, and the error names both files', () => {
  const files = ['0001_a.sql', '0001_b.sql'].map((fileName) => ({ fileName, text: '' }))

  assert.throws(() => parseMigrations(files), isInvalidError(/0001_a\.sql and 0001_b\.sql/))
})

test('numbers can start at 0, as they do in drizzle-kit', () => {
  assert.equal(parseMigrations([{ fileName: '0000_a.sql', text: '' }])[0]?.number, 0)
})

test('the checksum does not depend on line endings', () => {
  const [unix, windows, other] = ['a;\nb;\n', 'a;\r\nb;\r\n', 'a;\nc;\n'].map((sql) =>
    checksumOf({ sql }),
  )

  assert.equal(unix, windows)
  assert.notEqual(unix, other)
})
