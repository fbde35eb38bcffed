/**
 * Runs `holdfast dev` on the market with freshly built console pages, for tests and screenshots.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { openDevIssuer } from 'holdfast-dev/tokens'
import { market } from '../../../examples/market/system.ts'
import { buildConsole } from '../../../packages/console/build.ts'
import type { Routes } from '../../../packages/dev/src/console/api.ts'
import { consoleRequest } from '../../support/console-request.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../../support/node-options.ts'

/** Only a hang takes this long, even on a loaded machine. */
export const TIMEOUT_MS = 240_000

/** A development server. Disposing of it stops it and removes its data. */
export interface RunningMarket extends AsyncDisposable {
  /** The link that the server printed, with the token. */
  readonly consoleUrl: string
  readonly publicOrigin: string
  /** A token of a member of staff, for the public routes. */
  readonly userToken: () => string
  /** Calls the console's API, and fails unless it succeeds. */
  api<Name extends keyof Routes>(
    name: Name,
    parameters: Routes[Name]['parameters'],
  ): Promise<Routes[Name]['response']>
}

/** `folder` holds the `system.ts` of the market, or of a system that extends it. */
export async function startMarket(
  folder: string,
  variables: Readonly<Record<string, string>> = {},
): Promise<RunningMarket> {
  buildConsole()
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-console-'))
  const cli = resolve('src/cli/main.ts')
  const dev = spawn(process.execPath, [...NODE_FLAGS, cli, 'dev', folder], {
    env: {
      ...COMPILE_CACHE,
      ...variables,
      NO_COLOR: '1',
      PORT: '0',
      HOLDFAST_DIR: directory,
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const closed = once(dev, 'close')
  const ready = Promise.withResolvers<void>()
  let output = ''
  for (const stream of [dev.stdout, dev.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      if (output.includes('Press Ctrl-C')) return
      output += text
      if (output.includes('Press Ctrl-C')) ready.resolve()
    })
  }
  async function stop(): Promise<void> {
    dev.kill('SIGTERM')
    await closed
    await rm(directory, { recursive: true, force: true })
  }

  await Promise.race([ready.promise, closed])
  const consoleUrl = /http\S+#token=\S+/.exec(output)?.[0]
  const publicOrigin = /public +(http\S+)/.exec(output)?.[1]
  if (consoleUrl === undefined || publicOrigin === undefined) {
    await stop()
    assert.fail(`holdfast dev did not print both addresses:\n${output}`)
  }
  const issuer = openDevIssuer(market, directory)
  return {
    consoleUrl,
    publicOrigin,
    userToken: () => issuer.token({ sub: 'ada', staff: true }),
    api: (name, parameters) => callApi(consoleUrl, name, parameters),
    [Symbol.asyncDispose]: stop,
  }
}

/** Calls the API of the console at a printed URL, and fails unless it succeeds. */
export async function callApi<Response>(
  url: string,
  name: string,
  parameters: object,
): Promise<Response> {
  const authorization = `Bearer ${url.split('#token=')[1]}`
  const response = await fetch(consoleRequest(url, name, parameters, { authorization }))
  const text = await response.text()
  assert.ok(response.ok, `${name}: ${response.status} ${text}`)
  return JSON.parse(text)
}
