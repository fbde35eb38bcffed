/**
 * Starts a service or a worker, and prints the folders of Holdfast's source that it has loaded. It also
 * runs against the packed package, so it may import only public entry points.
 *
 * Argument: `service`, `worker` or `streams`. Environment: the database, the admin port and the metrics port.
 */
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { dirname } from 'node:path/posix'

const urls = new Set<string>()
registerHooks({
  resolve(specifier, context, next) {
    const resolved = next(specifier, context)
    urls.add(resolved.url)
    return resolved
  },
})

/** In the bundle, a comment above each part names its source file. */
function sourcesOf(url: string): readonly string[] {
  if (!url.includes('/holdfast/dist/')) return /(?<=\/holdfast\/src\/).+/.exec(url) ?? []
  return readFileSync(new URL(url), 'utf8').match(/(?<=^\/\/ src\/).+/gm) ?? []
}

const { z } = await import('zod')
const { contract, event, job, service, sql, system } = await import('holdfast')
const { serve, startWorker } = await import('holdfast/node')

const bank = contract('bank', { opened: event({ payload: z.string(), orderingKey: (id) => id }) })

async function declareStream() {
  const { stream } = await import('holdfast/event-sourcing')
  return stream('account', {
    events: [bank.opened],
    initial: () => 0,
    evolve: (count) => count + 1,
  })
}

async function start(kind: string | undefined) {
  if (kind === 'worker')
    return startWorker({ jobs: [job({ name: 'welcome', input: z.string(), run() {} })] })
  const streams = kind === 'streams' ? [await declareStream()] : []
  return serve(system('shop', { services: [service(bank, sql({}), { handlers: {}, streams })] }))
}

const kind = process.argv[2]
const { HOLDFAST_ADMIN_TOKEN, HOLDFAST_METRICS_PORT } = process.env
const running = await start(kind)
const metrics = await (await fetch(`http://127.0.0.1:${HOLDFAST_METRICS_PORT}/metrics`)).text()
const folders = [...new Set([...urls].flatMap(sourcesOf).map((path) => dirname(path)))]
const response = await fetch(`${running.adminOrigin}/v1/leaders.list`, {
  method: 'POST',
  headers: { authorization: `Bearer ${HOLDFAST_ADMIN_TOKEN}` },
  body: JSON.stringify({ service: kind === 'worker' ? 'worker' : 'bank' }),
})
console.log(JSON.stringify({ folders, metrics, leaders: await response.json() }))
await running.drain()
