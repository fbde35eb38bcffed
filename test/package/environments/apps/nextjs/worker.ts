import { start } from './program'

const stop = await start()
process.once('SIGTERM', () => void stop().then(() => process.exit()))
