/**
 * Runs Debian's Chromium through playwright-core, and serves pages to it from this machine.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type Browser, chromium } from 'playwright-core'
import { requireServer } from '../../tools/test/servers.ts'

/** Starts a headless browser that can reach only this machine. Dispose of it when the test ends. */
export function launchBrowser(): Promise<Browser> {
  return chromium.launch({
    executablePath: requireServer('chromium'),
    args: [
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1',
      '--no-proxy-server',
      // Chromium would otherwise emulate a GPU, which takes more CPU time than drawing without one.
      '--disable-gpu',
      '--disable-software-rasterizer',
    ],
  })
}

/** A running web server. */
export interface Website extends AsyncDisposable {
  readonly origin: string
}

/** Serves `files` by path on a new port. A path that ends in `.js` is a script, and any other is HTML. */
export async function serveFiles(files: Readonly<Record<string, string>>): Promise<Website> {
  const server = createServer(({ url = '/' }, response) => {
    const type = url.endsWith('.js') ? 'text/javascript' : 'text/html'
    const text = Object.hasOwn(files, url) ? files[url] : undefined
    response.writeHead(text === undefined ? 404 : 200, { 'content-type': `${type}; charset=utf-8` })
    response.end(text)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    origin: `http://127.0.0.1:${Reflect.get(Object(server.address()), 'port')}`,
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections()
      await server[Symbol.asyncDispose]()
    },
  }
}
