import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RACE_TRACE_DETAIL } from '../../database/interleaver.ts'
import type { SeedResult } from '../../run/results.ts'
import type { TraceStep } from '../../kernel/trace.ts'
import { summarizeFailure } from './explanation.ts'

const step = (kind: string, detail: string): TraceStep => ({
  atUs: 0,
  source: 'db:shop',
  kind,
  detail,
})

/** A trace with a stale read and a reordered event. Both also occur in healthy runs. */
const STEPS: readonly TraceStep[] = [
  step('telemetry', 'type=event.emitted event=counted id=1 key=a'),
  step('telemetry', 'type=event.emitted event=sold id=2 key=b'),
  step('telemetry', 'type=event.consumed edge=stock>shop event=sold id=2 duplicate=false'),
  step('telemetry', 'type=event.consumed edge=stock>shop event=counted id=1 duplicate=false'),
  step('engine', RACE_TRACE_DETAIL),
  step('sql', 'update sale set cents = $1 -> 1'),
  step('violation', 'finally: all is well'),
]

const VIOLATION = {
  seed: 1,
  kind: 'finally',
  check: 'all is well',
  detail: '',
  atMs: 1,
  faults: [],
} as const

function resultWith(steps: readonly TraceStep[]): SeedResult {
  return {
    violations: [VIOLATION],
    simulatedMs: 1,
    events: steps.length,
    hash: '',
    faultsFired: [],
    faultsSuppressed: [],
    faultTargets: {
      edges: [],
      processes: [],
      databases: [],
      brokered: [],
      operations: [],
      serviceOf: {},
    },
    reached: [],
    unreachedReasons: {},
    trace: undefined,
    steps,
    injectionPoints: [],
    operationsFaulted: [],
    operations: 0,
    outcomes: {},
    clients: 2,
    sagas: [],
  }
}

/** Summarizes a failure with that trace, with or without a passing run for comparison. */
function summarizeWith(passing: SeedResult | undefined): readonly string[] {
  return summarizeFailure({
    seed: 1,
    violation: VIOLATION,
    faults: [],
    halvings: {},
    clients: [0, 1],
    operations: undefined,
    faultsBefore: 0,
    runs: 1,
    token: '',
    result: resultWith(STEPS),
    passing,
    otherViolation: undefined,
    isMinimal: true,
  })
}

test('B2: behavior that occurs in healthy runs is reported only if a run passes without it', () => {
  const [, withoutPassing = '', lastWrite = ''] = summarizeWith(undefined)
  const [, withPassing = '', race = ''] = summarizeWith(resultWith([]))

  assert.match(withoutPassing, /^Reproduces with no injected faults and 2 clients\.$/)
  assert.match(lastWrite, /the last write before the failure, `update sale/)
  assert.match(withPassing, /a race/)
  assert.match(race, /may have used stale data/)
})
