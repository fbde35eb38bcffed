/** Two instances of `examples/payouts` behind a load balancer, with their vendor. */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { createServer, request, type RequestListener } from 'node:http'
import { getRequestListener } from '@hono/node-server'
import { createVendor } from '../../examples/payouts/vendor.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../support/node-options.ts'

interface Ledger {
  readonly transfers: readonly { iban: string; cents: number }[]
  readonly mails: readonly { to: string; text: string }[]
}

/** No instance runs before the first `deploy`. Disposing of `resources` stops everything. */
export async function startPayouts(resources: AsyncDisposableStack, databaseUrl: string) {
  async function listen(listener: RequestListener): Promise<string> {
    const server = resources.use(createServer(listener).listen(0, '127.0.0.1'))
    resources.defer(() => server.closeAllConnections())
    await once(server, 'listening')
    return `http://127.0.0.1:${Object(server.address()).port}`
  }

  // In its outage, the vendor still carries out the requests for odd amounts, so a new key would pay those twice.
  const vendor = { app: createVendor(), isDown: false }
  const handleVendor = getRequestListener(
    async (received) => {
      if (!vendor.isDown) return vendor.app.fetch(received)
      if (Object(await received.clone().json()).cents % 2 === 1) await vendor.app.fetch(received)
      return new Response(null, { status: 503 })
    },
    { overrideGlobalObjects: false },
  )
  const env = {
    ...COMPILE_CACHE,
    DATABASE_URL: databaseUrl,
    VENDOR_URL: await listen((incoming, outgoing) => void handleVendor(incoming, outgoing)),
    HOLDFAST_LOG_OUTPUT: 'none',
    PORT: '0',
  }

  async function startInstance(release: string) {
    const child = fork(new URL('payouts-release.ts', import.meta.url), {
      execArgv: [...NODE_FLAGS],
      env: { ...env, HOLDFAST_RELEASE: release },
    })
    const closed = once(child, 'close')
    const stop = async (signal: NodeJS.Signals): Promise<void> => {
      child.kill(signal)
      await closed
    }
    resources.defer(() => stop('SIGKILL'))
    const [port] = await Promise.race([once(child, 'message'), closed.then(() => [])])
    assert.ok(typeof port === 'number', `An instance of ${release} did not start.`)
    return { port, stop }
  }

  let instances: Awaited<ReturnType<typeof startInstance>>[] = []
  let requests = 0
  const origin = await listen((incoming, outgoing) => {
    const { method, url: path, headers } = incoming
    const { port } = instances[(requests += 1) % instances.length] ?? {}
    const options = {
      host: '127.0.0.1',
      port,
      method,
      path,
      headers: { ...headers, connection: 'close' },
    }
    const forwarded = request(options, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers)),
    )
    incoming.pipe(forwarded).on('error', () => outgoing.destroy())
  })

  return {
    origin,
    vendor,
    databaseUrl,
    /** Starts two instances, and then drains the previous ones. */
    async deploy(release: string): Promise<void> {
      const previous = instances
      instances = await Promise.all([startInstance(release), startInstance(release)])
      await Promise.all(previous.map(({ stop }) => stop('SIGTERM')))
    },
    /** Kills the instances. Requests fail until the next `deploy`. */
    async kill(): Promise<void> {
      await Promise.all(instances.map(({ stop }) => stop('SIGKILL')))
    },
    /** Requests a payout, and returns its ID. */
    async pay(user: string, cents: number): Promise<string> {
      const response = await fetch(`${origin}/payouts`, {
        method: 'POST',
        headers: {
          'content-type': 'application/json',
          'x-user': user,
          'idempotency-key': `${cents}`,
        },
        body: JSON.stringify({ iban: `DE${cents}`, cents }),
      })
      assert.equal(response.status, 202)
      return Object(await response.json()).id
    },
    readLedger: async (): Promise<Ledger> =>
      Object(await (await vendor.app.request('/ledger')).json()),
  }
}
