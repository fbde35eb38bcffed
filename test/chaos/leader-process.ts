/**
 * An instance of a service whose leader appends one numbered line per round. It prints its
 * telemetry, and stops itself with SIGSTOP at a chosen point when the test asks for that.
 */
import { withPrepare } from 'holdfast'
import { serve, service, system } from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { z } from 'zod'
import { ledger, ledgerDatabase } from '../support/leaders/system.ts'

let pauseAt: unknown
process.on('message', (point) => (pauseAt = point))
process.on('disconnect', () => process.exit())

function maybePause(point: string): void {
  if (pauseAt !== point) return
  pauseAt = undefined
  console.log(`pausing ${point}`)
  process.kill(process.pid, 'SIGSTOP')
}

// After the prepare phase, the schema runs between the leader's last check of its lease and the fence.
let isPrepared = false
const cursor = z.int().refine(() => {
  if (isPrepared) maybePause('before the fence')
  isPrepared = false
  return true
})

const ledgerService = service(ledger, ledgerDatabase, {
  handlers: {},
  leaders: [
    leader(
      'lines',
      { ttl: '2s', every: '20ms', cursor },
      withPrepare(
        async () => {
          isPrepared = true
        },
        async ({ tx, cursor: last = 0, lease }) => {
          const row = [last + 1, String(lease.token), String(process.pid)]
          await tx.query('insert into line (n, token, instance) values ($1, $2, $3)', row)
          maybePause('before the commit')
          return last + 1
        },
      ),
    ),
  ],
})

await serve(system('books', { services: [ledgerService] }), {
  onTelemetry: (event) => {
    if (event.type === 'lease') console.log(event.change)
    if (event.type === 'error') console.log(`${event.operation} ${event.code}`)
  },
})
console.log('ready')
