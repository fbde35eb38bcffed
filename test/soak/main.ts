/** `npm run test:extended -- soak [-- --minutes N]`. See `docs/design/soak-test.md`. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { installServers } from '../../tools/test/install-servers.ts'
import { postgresServers } from '../../tools/test/servers.ts'
import { Deployment } from './deployment.ts'
import { renderPlot } from './plot.ts'
import { judge } from './report.ts'
import { Run } from './run.ts'
import { MINUTE_MS } from './trends.ts'

const OUT = '.holdfast/soak'

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '60' } } })
const minutes = Number(values.minutes)
assert.ok(
  Number.isInteger(minutes) && minutes >= 1 && minutes <= 60,
  `--minutes must be an integer from 1 to 60, not '${values.minutes}'.`,
)

installServers(postgresServers().slice(0, 1))
rmSync(OUT, { recursive: true, force: true })
mkdirSync(OUT, { recursive: true })

await using stack = new AsyncDisposableStack()
// The servers that pg_ctl has started would outlive this process.
for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, () => {
    if (!stack.disposed) void stack.disposeAsync().finally(() => process.exit(2))
  })

const recording = await new Run(await Deployment.start(stack, OUT), minutes * MINUTE_MS).run()
writeFileSync(join(OUT, 'recording.json'), JSON.stringify(recording))
const report = judge(recording, minutes)
writeFileSync(join(OUT, 'plot.svg'), renderPlot(recording, report, minutes))

const { summary, violations } = report
const verdict = violations.length === 0 ? ['Passed.'] : violations.map((each) => `FAILED  ${each}`)
console.log(
  [...summary, ...verdict, `The plot, the recording and the logs are in ${OUT}`].join('\n'),
)
process.exitCode = violations.length === 0 ? 0 : 1
