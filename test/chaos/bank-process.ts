/** The bank with the production entry point of `docs/operate/deploy.md`. */
import { serve } from 'holdfast/node'
import { banking } from '../../examples/bank/system.ts'

const running = await serve(banking)
for (const signal of ['SIGTERM', 'SIGINT'] as const)
  process.once(signal, () => void running.drain())
