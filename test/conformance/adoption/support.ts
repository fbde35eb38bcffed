import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Environment } from 'holdfast'
import { serve, type System } from 'holdfast/services'

const scratch = mkdtempSync(join(tmpdir(), 'holdfast-adoption-'))
process.once('exit', () => rmSync(scratch, { recursive: true, force: true }))

/** Returns a folder with one migration. */
export function migration(text: string): string {
  const folder = mkdtempSync(join(scratch, 'migrations-'))
  writeFileSync(join(folder, '0001_tables.sql'), text)
  return folder
}

/** Serves a system on a free port until it is disposed of. */
export async function start(
  system: System,
  environment: Environment,
): Promise<AsyncDisposable & { readonly origin: string }> {
  const defaults = { PORT: '0', HOLDFAST_LOG_OUTPUT: 'none', HOLDFAST_PUBLIC_TIMEOUT_MS: '60000' }
  const running = await serve(system, { environment: { ...defaults, ...environment } })
  return { origin: running.origin, [Symbol.asyncDispose]: () => running.drain() }
}
