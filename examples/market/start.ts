/**
 * Starts the market demo: runs `holdfast dev` on this folder and places two orders per second.
 *
 * The CLI runs as a child process. This script forwards signals to it and exits with its exit code.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { openDevIssuer } from 'holdfast-dev/tokens'
import { load } from './load.ts'
import { market as system } from './system.ts'

const ORDERS_PER_SECOND = 2
/**
 * One Ctrl-C can arrive twice, from the terminal and from npm. Repeats within this window are
 * ignored.
 */
const DUPLICATE_SIGNAL_WINDOW_MS = 500

const origin = `http://localhost:${process.env['PORT'] || 4_000}`
const shutdown = new AbortController()
console.log('Starting the market...')
const market = startMarket()

market.once('exit', (code, signal) => {
  process.exitCode = code ?? (signal === null ? 0 : 1)
  shutdown.abort()
})
forwardSignals(market, ['SIGINT', 'SIGTERM'])

if (await waitUntilReady()) {
  const issuer = openDevIssuer(system, process.env['HOLDFAST_DIR'] || '.holdfast')
  console.log(`  Customers are placing ${ORDERS_PER_SECOND} orders per second. Try this next:

  1. Open the console, which has the live map, the traces and the logs.
  2. On the map, partition the edge from payments to the provider.
  3. Place an order. Repeat the request, and you get the same order:
     ${curlCommand(issuer.token({ sub: 'ada' }))}

  For one workflow in an Express application, run: npm start`)
  await load({
    origin,
    token: () => issuer.token({ sub: 'load-generator', staff: true }),
    customerToken: (sub) => issuer.token({ sub }),
    ordersPerSecond: ORDERS_PER_SECOND,
    ordersMax: Infinity,
    signal: shutdown.signal,
  })
}

/** Starts the CLI detached, so that Ctrl-C reaches only this process, which forwards it once. */
function startMarket(): ChildProcess {
  const cli = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
  const folder = fileURLToPath(new URL('.', import.meta.url))
  return spawn(process.execPath, ['--conditions=holdfast-src', cli, 'dev', folder, '--quiet'], {
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
  })
}

function forwardSignals(child: ChildProcess, signals: readonly NodeJS.Signals[]): void {
  let forwardedAtMs = -Infinity
  for (const signal of signals) {
    process.on(signal, () => {
      shutdown.abort()
      if (performance.now() - forwardedAtMs < DUPLICATE_SIGNAL_WINDOW_MS) return
      forwardedAtMs = performance.now()
      child.kill(signal)
    })
  }
}

/** Waits until the market is ready. Returns false if it shuts down first. */
async function waitUntilReady(): Promise<boolean> {
  while (!shutdown.signal.aborted) {
    const response = await fetch(`${origin}/readyz`, { signal: shutdown.signal }).catch(
      () => undefined,
    )
    await response?.body?.cancel()
    if (response?.ok === true) return true
    await sleep(200, undefined, { signal: shutdown.signal }).catch(() => undefined)
  }
  return false
}

function curlCommand(token: string): string {
  const headers = `-H 'content-type: application/json' -H 'Idempotency-Key: k1'`
  return `curl -s ${origin}/orders ${headers} -d '{"sku":"apple","quantity":2}' --oauth2-bearer ${token}`
}
