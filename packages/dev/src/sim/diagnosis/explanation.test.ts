import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RACE } from '../database/interleaver.ts'
import type { SeedResult } from '../options.ts'
import type { Step } from '../trace.ts'
import { storyOf } from './explanation.ts'

const step = (kind: string, detail: string): Step => ({ atUs: 0, who: 'db:shop', kind, detail })

/** One read while another wrote, and an event was overtaken: a usual day. */
const USUAL: readonly Step[] = [
  step('fact', 'fact=emitted event=counted id=1 key=a'),
  step('fact', 'fact=emitted event=sold id=2 key=b'),
  step('fact', 'fact=consumed edge=stock>shop event=sold id=2 duplicate=false'),
  step('fact', 'fact=consumed edge=stock>shop event=counted id=1 duplicate=false'),
  step('engine', RACE),
  step('sql', 'update sale set cents = $1 -> 1'),
  step('violation', 'settled: all is well'),
]

const BROKEN = {
  seed: 1,
  kind: 'settled',
  check: 'all is well',
  detail: '',
  atMs: 1,
  faults: [],
} as const

function resultWith(steps: readonly Step[]): SeedResult {
  return {
    violations: [BROKEN],
    simulatedMs: 1,
    events: steps.length,
    hash: '',
    faultsFired: [],
    faultsWithheld: [],
    places: {
      edges: [],
      processes: [],
      databases: [],
      brokered: [],
      operations: [],
      serviceOf: {},
    },
    reached: [],
    whyNot: {},
    trace: undefined,
    steps,
    occasions: [],
    operationsStruck: [],
    operations: 0,
    outcomes: {},
    clients: 2,
  }
}

/** What is told of such a day that ended badly, beside a run that passes or none. */
function toldBeside(passing: SeedResult | undefined): readonly string[] {
  return storyOf({
    seed: 1,
    violation: BROKEN,
    faults: [],
    halvings: {},
    clients: [0, 1],
    operations: undefined,
    faultsBefore: 0,
    runs: 1,
    token: '',
    result: resultWith(USUAL),
    passing,
    aside: undefined,
    isMinimal: true,
  })
}

test('B2: what happens every day is to blame only beside a run that passes without it', () => {
  const [, alone = '', lastWrite = ''] = toldBeside(undefined)
  const [, beside = '', race = ''] = toldBeside(resultWith([]))

  assert.match(alone, /good weather/)
  assert.match(lastWrite, /the last to write/)
  assert.match(beside, /a race/)
  assert.match(race, /wrote what had been decided before/)
})
