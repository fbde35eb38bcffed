/**
 * Runs the Python service of `examples/interop`.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { TestContext } from 'node:test'
import { requireServer } from '../../tools/test/servers.ts'
import { project } from './sim-project.ts'

/** Starts it on a new database, with one replacement in its source, and returns its origin. */
export async function startLoyalty(
  t: TestContext,
  variables: Readonly<Record<string, string>>,
  [from, to]: readonly [string, string] = ['', ''],
): Promise<string> {
  const source = readFileSync('examples/interop/loyalty/service.py', 'utf8')
  assert.ok(source.includes(from), `service.py no longer contains: ${from}`)
  const folder = await project(t, { 'service.py': source.replace(from, to) })
  const child = spawn(requireServer('python3'), ['service.py'], {
    cwd: folder.url('.'),
    env: { ...process.env, ...variables, LOYALTY_PORT: '0', LOYALTY_DATABASE: 'loyalty.db' },
  })
  t.signal.addEventListener('abort', () => child.kill('SIGKILL'))
  let errors = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (errors += text))
  for await (const origin of createInterface(child.stdout)) return origin
  throw new Error(`service.py did not start: ${errors}`)
}
