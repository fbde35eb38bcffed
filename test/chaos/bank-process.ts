/** The bank in production. SIGUSR2 ends its shutdown delay, so that a test can set the delay to minutes. */
import { once } from 'node:events'
import { serve } from 'holdfast/services'
import { banking } from '../../examples/bank/system.ts'
import { ShutdownDelay } from '../../src/services/host/shutdown-delay.ts'

// oxlint-disable-next-line typescript/unbound-method -- It is called with its receiver below.
const { wait } = ShutdownDelay.prototype
ShutdownDelay.prototype.wait = async function waitOrSkip(delayMs) {
  await Promise.race([wait.call(this, delayMs), once(process, 'SIGUSR2')])
}

const running = await serve(banking)
// The timer of a delay that was ended early would keep the process alive.
process.once('SIGTERM', () => void running.drain().then(() => process.exit()))
