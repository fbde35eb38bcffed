/**
 * Shares the output of PGlite's `initdb` between tests, because `initdb` takes about five seconds of
 * CPU time.
 */
import assert from 'node:assert/strict'
import { openAsBlob } from 'node:fs'
import { mkdir, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { ensureTemplate } from '../../src/core/db/pglite/template.ts'

/** The folder of the shared template, for the `templates` option of `connectPglite`. */
export const TEMPLATES: string = join(tmpdir(), 'holdfast-templates')

/** Puts the template where a host with this `HOLDFAST_DIR` looks for it. */
export async function linkTemplate(directory: string): Promise<void> {
  const template = await getTemplate()
  await mkdir(join(directory, 'db'), { recursive: true })
  await symlink(template, join(directory, 'db', basename(template)))
}

/** The files of an empty database, for the `loadDataDir` option of `PGlite.create`. */
export async function openTemplate(): Promise<Blob> {
  return openAsBlob(await getTemplate())
}

/** The path of the shared template. */
export async function getTemplate(): Promise<string> {
  const template = await ensureTemplate(TEMPLATES, 'main')
  return template ?? assert.fail('another process did not finish the PGlite template in time')
}
