/**
 * The entry point in production. `HOLDFAST_SERVICES` selects the services of this process.
 */
import { serve } from 'holdfast/services'
import { conduit } from './system.ts'

const running = await serve(conduit)
for (const signal of ['SIGTERM', 'SIGINT'] as const)
  process.once(signal, () => void running.drain())
