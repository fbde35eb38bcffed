/** An instance of the ordinary week. It takes the vendor's URL, sends its own to its parent, and prints its errors. */
import { serve } from 'holdfast/services'
import { createWeekSystem } from './system.ts'

const running = await serve(
  createWeekSystem(async (kind, item) => {
    const response = await fetch(`${process.argv[2]}/${kind}/${item}`, { method: 'POST' })
    const text = await response.text()
    if (!response.ok) throw new Error(text)
  }),
  { onLog: (line) => void (line.level === 'error' && console.log(JSON.stringify(line))) },
)
process.once('SIGTERM', () => void running.drain().then(() => process.exit(0)))
process.on('disconnect', () => process.exit(1)).send?.(running.origin)
