/** An instance of the ordinary week. Its argument is the vendor's URL, and it sends its own to its parent. */
import { serve } from 'holdfast/node'
import { createWeekSystem } from './system.ts'

const running = await serve(
  createWeekSystem(async (kind, item) => {
    const response = await fetch(`${process.argv[2]}/${kind}/${item}`, { method: 'POST' })
    const text = await response.text()
    if (!response.ok) throw new Error(text)
  }),
)
process.once('SIGTERM', () => void running.drain().then(() => process.exit(0)))
process.on('disconnect', () => process.exit(1)).send?.(running.origin)
