/**
 * Runs `holdfast sim FILE --seeds 1` for each file argument, sequentially in one process.
 */
import { basename } from 'node:path'
import { reportFailure } from '../../../../src/cli/output.ts'
import { sim } from '../../../../packages/dev/src/cli/sim/sim.ts'

// Use one stream so that the output stays in order.
process.stderr.write = process.stdout.write.bind(process.stdout)

for (const file of process.argv.slice(2)) {
  process.stdout.write(`== ${basename(file)}\n`)
  process.exitCode = 0
  try {
    await sim(file, { seeds: '1', seed: '1', workers: '1' })
  } catch (error) {
    reportFailure(error, false)
  }
  process.stdout.write(`exit ${process.exitCode}\n`)
}
