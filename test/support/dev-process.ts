/**
 * Runs `holdfast dev --json` in a project.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { eventually } from './eventually.ts'
import { COMPILE_CACHE, NODE_FLAGS } from './node-options.ts'
import type { Project } from './sim-project.ts'

const MAIN = fileURLToPath(import.meta.resolve('../../src/cli/main.ts'))

/** A running command. Disposing of it stops it. */
export interface DevProcess extends AsyncDisposable {
  /** Everything that it has printed on either stream. */
  output(): string
  /** Waits until a pattern has matched `count` times, and returns the first group of that match. */
  find(pattern: RegExp, count?: number): Promise<string>
  /** Returns the exit code. */
  stop(): Promise<unknown>
}

/** Starts the command, with free ports. */
export function startDev(
  t: TestContext,
  folder: Project,
  args: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): DevProcess {
  const child = spawn(process.execPath, [...NODE_FLAGS, MAIN, 'dev', '--json', ...args], {
    cwd: folder.url('.'),
    env: { ...COMPILE_CACHE, PORT: '0', HOLDFAST_PUBLIC_TIMEOUT_MS: '60000', ...variables },
  })
  t.signal.addEventListener('abort', () => child.kill('SIGKILL'))
  let output = ''
  let isClosed = false
  const closed = once(child, 'close').finally(() => (isClosed = true))
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  const stop = async (): Promise<unknown> => {
    child.kill('SIGTERM')
    return (await closed)[0]
  }
  return {
    output: () => output,
    async find(pattern, count = 1) {
      const search = () => [...output.matchAll(new RegExp(pattern, 'g'))][count - 1]
      await eventually(() => assert.ok(isClosed || search(), `${pattern} is missing: ${output}`))
      const found = search() ?? assert.fail(`the output ended before ${pattern}: ${output}`)
      return found[1] ?? ''
    },
    stop,
    [Symbol.asyncDispose]: async () => void (await stop()),
  }
}
