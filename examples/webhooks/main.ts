/**
 * The entry point in production.
 */
import { serve } from 'holdfast/services'
import { hooks } from './system.ts'

const running = await serve(hooks)
for (const signal of ['SIGTERM', 'SIGINT'] as const)
  process.once(signal, () => void running.drain())
