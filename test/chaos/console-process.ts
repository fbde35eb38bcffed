/** Runs a command that serves the console, and calls the console's API. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { Routes } from '../../packages/dev/src/console/api.ts'
import { consoleRequest } from '../support/console-request.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../support/node-options.ts'

const MAIN = fileURLToPath(import.meta.resolve('../../src/cli/main.ts'))

/** The text of a `system.ts`. */
export const SYSTEM = `export { store } from '${import.meta.resolve('./console-system.ts')}'`

/** A running command. */
export interface ConsoleProcess extends AsyncDisposable {
  readonly origin: string
  readonly token: string
  send(route: string, parameters?: object): Promise<Response>
  /** Asserts that the request succeeds. */
  call<Name extends keyof Routes>(
    route: Name,
    parameters?: Routes[Name]['parameters'],
  ): Promise<Routes[Name]['response']>
}

/** Starts the command and waits for the URL that it prints. */
export async function startCommand(
  cwd: URL,
  args: readonly string[],
  env: Record<string, string>,
): Promise<ConsoleProcess> {
  const child = spawn(process.execPath, [...NODE_FLAGS, MAIN, ...args], {
    cwd,
    env: { ...COMPILE_CACHE, NO_COLOR: '1', ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const closed = once(child, 'close')
  const url = Promise.withResolvers<RegExpExecArray>()
  createInterface(child.stdout).on('line', (line) => {
    const found = /console +(\S+)\/#token=(\w+)/.exec(line)
    if (found !== null) url.resolve(found)
  })
  child.once('close', () => url.reject(new Error('the command ended without a URL')))
  const [, origin = '', token = ''] = await url.promise
  const send: ConsoleProcess['send'] = async (route, parameters = {}) =>
    fetch(consoleRequest(origin, route, parameters, { authorization: `Bearer ${token}` }))
  return {
    origin,
    token,
    send,
    async call(route, parameters) {
      const response = await send(route, parameters)
      const text = await response.text()
      assert.equal(response.status, 200, text)
      return JSON.parse(text)
    },
    async [Symbol.asyncDispose]() {
      child.kill('SIGTERM')
      await closed
    },
  }
}
