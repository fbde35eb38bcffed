/** An instance of all services of the combined system. Its argument is the release. */
import { serve } from 'holdfast/services'
import { declareSystem } from './system.ts'

process.on('disconnect', () => process.exit())
const running = await serve(declareSystem(process.argv[2] === '1' ? 1 : 2))
process.once('SIGTERM', () => void running.drain().then(() => process.exit()))
process.send?.('ready')
