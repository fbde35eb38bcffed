// The production entry point. During development, use `npm run dev`.
import { serve } from 'holdfast/node'
import { app } from './system.ts'

const running = await serve(app)
for (const signal of ['SIGTERM', 'SIGINT'])
  process.once(signal, () => void running.drain().then(() => process.exit()))
