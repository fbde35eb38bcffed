/**
 * `npm run test:extended -- workflow-programs [--runs N] [--seed N] [--real] [--keep-going]`
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { searchPrograms } from './search.ts'

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '240' },
    seed: { type: 'string', default: '1' },
    'keep-going': { type: 'boolean', default: false },
    real: { type: 'boolean', default: false },
  },
})
const [runs, seed] = [Number(values.runs), Number(values.seed)]
assert.ok(
  [runs, seed].every((each) => Number.isInteger(each) && each > 0),
  '--runs and --seed must be positive integers.',
)
const counts = await searchPrograms({
  runs,
  seed,
  isReal: values.real,
  keepsGoing: values['keep-going'],
  log: console.log,
})
console.log(`All ${runs} programs have kept the rules. Programs per situation:`)
for (const name of [...counts.keys()].toSorted())
  console.log(`${String(counts.get(name)).padStart(7)}  ${name}`)
