// The production entry point. During development, use `npm run dev`.
import { serve } from 'holdfast/services'
import { app } from './system.ts'

const telemetry = process.env['OTEL_EXPORTER_OTLP_ENDPOINT']
  ? await import('./telemetry.ts')
  : undefined
const running = await serve(app)

async function stop(): Promise<void> {
  await running.drain()
  await telemetry?.shutdown()
  process.exit()
}
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => void stop())
