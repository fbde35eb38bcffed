/** Starts the shop in the framework that the first argument names, and drains it on a signal. */
import { ExpressAdapter } from '@nestjs/platform-express'
import { type Application, Prices, type Settings } from './application.ts'
import { startExpress } from './express.ts'
import { startFastify } from './fastify.ts'
import { startHono } from './hono.ts'
import { startNest } from './nestjs.ts'

const frameworks = new Map<string, (settings: Settings) => Promise<Application>>([
  ['express', startExpress],
  ['fastify', startFastify],
  ['hono', startHono],
  ['nestjs', (settings) => startNest(settings, new ExpressAdapter())],
])

const start = frameworks.get(process.argv[2] ?? '')
if (start === undefined) throw new Error(`Name one of: ${[...frameworks.keys()].join(', ')}`)
const environment = { HOLDFAST_WEBHOOK_SECRET_ORDERS_PAID: 'only-for-this-example', ...process.env }
const port = Number(process.env['PORT'] ?? 3000)
const application = await start({ port, prices: new Prices(), environment })
console.log(`Listening on http://127.0.0.1:${application.port}`)
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => void application.stop())
