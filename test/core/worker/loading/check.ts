/**
 * Checks what `program.ts` loads. It runs on the sources, and in `npm run test:package` on the bundle.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { freePorts } from '../../../support/free-ports.ts'
import { COMPILE_CACHE, RUNTIME_SOURCES } from '../../../support/node-options.ts'

/** In the bundle, a comment above each part names its source file. */
function sourcesOf(url: string): readonly string[] {
  if (url.startsWith(RUNTIME_SOURCES)) return [url.slice(RUNTIME_SOURCES.length)]
  if (!url.includes('/holdfast/dist/')) return []
  return readFileSync(new URL(url), 'utf8').match(/(?<=^\/\/(#region)? src\/).+/gm) ?? []
}

/** `nodeArguments` ends with the path of the program. Returns the URLs of the files that the import alone loads. */
export async function checkLoadedModules(
  nodeArguments: readonly string[],
  DATABASE_URL: string,
): Promise<readonly string[]> {
  const env = {
    ...COMPILE_CACHE,
    DATABASE_URL,
    HOLDFAST_ADMIN_PORT: '0',
    HOLDFAST_ADMIN_TOKEN: 't'.repeat(32),
    HOLDFAST_METRICS_PORT: String(await freePorts(1)),
  }
  const options = { env, timeout: 120_000 }
  const { stdout } = await promisify(execFile)(process.execPath, nodeArguments, options)
  const { imported, started }: Record<'imported' | 'started', string[]> = JSON.parse(stdout)

  const sources = started.flatMap(sourcesOf)
  assert.ok(sources.includes('core/worker/create-worker.ts'))
  assert.deepEqual(
    sources.filter((path) => path !== 'index.ts' && !path.startsWith('core/')),
    [],
  )
  assert.deepEqual(
    started.filter((url) => /\/(undici|commander|busboy)\//.test(url)),
    [],
  )
  return imported
}
