/** Runs the code blocks of the guides as they are printed. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { blocksOf } from '../repository/docs/page.ts'
import { NODE_FLAGS } from './node-options.ts'

const CLI = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))

/** Returns the first block of a page in `docs` that contains `part`. */
export function recipe(page: string, part: string): string {
  const blocks = blocksOf(readFileSync(new URL(`../../docs/${page}`, import.meta.url), 'utf8'))
  return (
    blocks.find(({ text }) => text.includes(part))?.text ??
    assert.fail(`${page} has no block with '${part}'`)
  )
}

/** Runs a script, and returns its output. `npx --no-install holdfast` runs the CLI from source. */
export async function runShell(
  script: string,
  cwd: string,
  variables: Readonly<Record<string, string>> = {},
): Promise<string> {
  const command = [process.execPath, ...NODE_FLAGS, CLI].map((word) => `"${word}"`).join(' ')
  const npx = `npx() { ${command} "\${@:3}"; }`
  const options = { cwd, env: { ...process.env, ...variables } }
  return (
    await promisify(execFile)('bash', ['-eo', 'pipefail', '-c', `${npx}\n${script}`], options)
  ).stdout
}
