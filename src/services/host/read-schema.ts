/**
 * Reads the schema of a program that does not use Holdfast: one SQL file, or a folder of
 * migrations.
 */
import { readFile, stat } from 'node:fs/promises'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Migration, MigrationFile } from '../../core/db/migrations/migration.ts'
import { listMigrationFiles, readMigrationFile, rejectUnsupportedFiles } from './sql-folder.ts'

/** The files that are applied: `NAME.sql`, or `NAME/migration.sql` as Prisma writes it. */
const MIGRATION_PATH = /^[^/]+(?:\/migration)?\.sql$/i

/**
 * Rollback scripts: `NAME.down.sql`, and the marked sections of dbmate, goose and node-pg-migrate.
 */
const ROLLBACK_FILE = /(?:^|\.)down\.sql$/i
const ROLLBACK_SECTION = /^--\s*(?:migrate:down|\+(?:goose|migrate) down|down migration)\b/im

/** The width to which numbers are padded for sorting. It exceeds any number in a file name. */
const DIGITS_MAX = 32

/**
 * Returns one migration per file. A folder is applied in the order of its names, with numbers
 * compared by value.
 *
 * @throws HF_MIGRATION_INVALID (effect none) if the schema cannot be read, contains no SQL,
 *   contains a rollback script, or has a migration that would not be applied.
 */
export async function readSchema(schema: URL): Promise<readonly Migration[]> {
  const files = await readSchemaFiles(schema).catch((cause: unknown) => {
    if (cause instanceof HoldfastError) throw cause
    const detail = `the schema cannot be read from ${schema.pathname}`
    throw new HoldfastError('HF_MIGRATION_INVALID', { detail, cause })
  })
  if (files.every(({ text }) => text.trim() === '')) {
    throw new HoldfastError('HF_MIGRATION_INVALID', {
      detail: `the schema ${fileURLToPath(schema)} contains no SQL`,
      fix: 'Name a SQL file or a folder of NAME.sql or NAME/migration.sql files, or omit the option for an empty database.',
    })
  }
  rejectRollbackScripts(files)
  // Each migration keeps its file name, so that an error names the file that caused it.
  return files.map(({ fileName, text }, index) => ({
    number: index + 1,
    name: fileName.replace(/\.sql$/i, ''),
    sql: text,
  }))
}

/** @throws HF_MIGRATION_INVALID (effect none) if a file would undo its migration. */
export function rejectRollbackScripts(files: readonly MigrationFile[]): void {
  const rollback = files.find(
    ({ fileName, text }) => ROLLBACK_FILE.test(fileName) || ROLLBACK_SECTION.test(text),
  )
  if (rollback !== undefined) {
    throw new HoldfastError('HF_MIGRATION_INVALID', {
      detail: `${rollback.fileName} contains a rollback script, which would undo its migration`,
      fix: 'Use a file or folder that contains only the forward migrations.',
    })
  }
}

async function readSchemaFiles(schema: URL): Promise<readonly MigrationFile[]> {
  if (!(await stat(schema)).isDirectory())
    return [{ fileName: basename(fileURLToPath(schema)), text: await readFile(schema, 'utf8') }]
  const paths = (await readDrizzleJournal(schema)) ?? (await listMigrationFiles(schema))
  rejectUnsupportedFiles(
    schema,
    paths.filter((path) => !MIGRATION_PATH.test(path)),
    'Only NAME.sql and NAME/migration.sql are applied. Name the folder that contains them, or move the other files out of it.',
  )
  const ordered = paths.toSorted((one, other) => (sortKey(one) < sortKey(other) ? -1 : 1))
  return Promise.all(
    ordered.map(async (fileName) => ({
      fileName,
      text: await readMigrationFile(schema, fileName),
    })),
  )
}

/** Drizzle applies only the files in its journal, although the folder may have others. */
async function readDrizzleJournal(folder: URL): Promise<readonly string[] | undefined> {
  const path = `${fileURLToPath(folder)}/meta/_journal.json`
  const text = await readFile(path, 'utf8').catch(() => undefined)
  if (text === undefined) return undefined
  const { entries }: { readonly entries: readonly { readonly tag: string }[] } = JSON.parse(text)
  return entries.map(({ tag }) => `${tag}.sql`)
}

/** Pads numbers so that `2_a` sorts before `10_b`. */
function sortKey(path: string): string {
  return path.replaceAll(/\d+/g, (digits) => digits.padStart(DIGITS_MAX, '0'))
}
