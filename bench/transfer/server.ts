/** The server process of the transfer benchmarks. Arguments: the `Variant` as JSON, and the database's URL. */
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/usage.ts'
import type { Variant } from './sampler.ts'

const [, , json = '', url = ''] = process.argv
const port = Number(new URL(await start(JSON.parse(json))).port)

serve({ port: async () => ({ port }), cpu: async () => ({ cpuUs: cpuUs() }) })

/** Imports only the code under test, and returns the server's origin. */
async function start({ production, ...variant }: Variant): Promise<string> {
  process.env['NODE_ENV'] = 'production'
  if (production !== undefined) {
    const { registerSdk } = await import('../method/opentelemetry-sdk.ts')
    registerSdk(production.collector)
  }
  if (variant.server === 'holdfast') {
    const { startServer, startProductionServer } = await import('./holdfast.ts')
    if (production === undefined) return (await startServer(url, variant.writes, variant)).origin
    return (await startProductionServer(url, variant.writes, production)).origin
  }
  if (production === undefined)
    return (await import('./baseline.ts')).startServer(url, variant.statements, variant)
  const { startProductionServer } = await import('./production-baseline.ts')
  return startProductionServer(url, variant.statements, production)
}
