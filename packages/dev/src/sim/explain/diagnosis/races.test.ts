import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findMissingCompensation } from './compensations.ts'
import type { Evidence } from './evidence.ts'
import type { Call, History, Statement } from './history.ts'
import { findLateTimestamp, findOverwrite, findRace } from './races.ts'
import { findRepeatedRequest } from './repeats.ts'

function createUpdate(operation: string, atUs: number, rest: Partial<Statement> = {}): Statement {
  return {
    operation,
    database: 'jobs',
    process: 'jobs#1',
    transaction: `${atUs}`,
    text: 'update job set status = $1 where id = $2',
    values: [operation, 'a'],
    writes: ['job'],
    reads: [],
    rowCount: 1,
    result: '1',
    startedAtUs: atUs,
    beganAtUs: 0,
    atUs,
    committedAtUs: atUs + 1,
    ...rest,
  }
}

function compare(failing: readonly Statement[], passing: readonly Statement[]): Evidence {
  return {
    failing: toHistory(failing),
    passing: toHistory(passing),
    without: 'overlapping clients',
    faults: [],
    isComplete: true,
    isCheckKnown: true,
    passedAtUs: undefined,
    isChecked: () => true,
    isCheckedCall: () => false,
  }
}

function toHistory(statements: readonly Statement[]): History {
  return { statements, changes: statements, calls: [], telemetry: [] }
}

test('an overwrite is named only if the passing run has the opposite order', () => {
  const late = [createUpdate('finish', 10), createUpdate('accept', 20)]
  const usual = [createUpdate('accept', 10), createUpdate('finish', 20)]

  assert.match(findOverwrite(compare(late, usual))?.text ?? '', /^Look at accept: .* what finish/)
  assert.equal(findOverwrite(compare(late, late)), undefined)
})

test('a statement that waited for a commit has raced with it, although their parameters differ', () => {
  const text = 'update job set taker = $1 where id = (select min(id) from job where taker is null)'
  const claim = (atUs: number, startedAtUs: number): Statement =>
    createUpdate('claim', atUs, { text, reads: ['job'], values: [`${atUs}`], startedAtUs })
  const evidence = compare([claim(10, 10), claim(20, 10)], [claim(10, 10), claim(20, 20)])

  assert.match(findRace(evidence)?.text ?? '', /before another run of it committed the same/)
})

test('the write of an overlapping request is not blamed on a duplicate', () => {
  const deliveries = [0, 1].map((startUs) => ({
    startUs,
    endUs: 30,
    operation: 'claim',
    traceId: 'a',
  }))
  const call: Call = {
    edge: 'web>jobs',
    callee: 'jobs',
    request: 'POST /claim',
    body: '',
    key: 'k',
    atUs: 0,
    traceId: 'a',
    deliveries,
  }
  const find = (traceId: string) => {
    const evidence = compare(
      [createUpdate('claim', 10, { traceId: 'a' }), createUpdate('claim', 20, { traceId })],
      [],
    )
    return findRepeatedRequest({ ...evidence, failing: { ...evidence.failing, calls: [call] } })
  }

  assert.match(find('a')?.text ?? '', /handled the same POST/)
  assert.equal(find('b'), undefined)
})

test('a reader is named if it passed a row whose transaction began earlier and committed later', () => {
  const insert = (atUs: number, beganAtUs: number): Statement =>
    createUpdate('add', atUs, { text: 'insert into job default values', beganAtUs })
  const read = createUpdate('page', 15, {
    text: 'select from job where at > $1',
    writes: [],
    reads: ['job'],
  })
  const late = [insert(10, 5), read, insert(20, 1)]
  const usual = [insert(10, 1), read, insert(20, 5)]

  assert.deepEqual(findLateTimestamp(compare(late, usual))?.places, ['page'])
  assert.equal(findLateTimestamp(compare(late, late)), undefined)
})

function explainWorkflowWith(traceId: string): readonly string[] | undefined {
  const workflow = { type: 'workflow', workflow: 'trip', id: 's', traceId: 'workflow' } as const
  const telemetry: History['telemetry'] = [
    { ...workflow, atUs: 1, change: 'step-started', step: 'book' },
    { ...workflow, atUs: 20, change: 'compensating' },
    { ...workflow, atUs: 30, change: 'compensated' },
  ]
  const failing = { ...toHistory([createUpdate('trip/book', 10, { traceId })]), telemetry }
  return findMissingCompensation({ ...compare([], []), failing })?.places
}

test('the effects in the trace of a run belong to its steps, and others do not', () => {
  assert.deepEqual(explainWorkflowWith('workflow'), ['trip/book'])
  assert.equal(explainWorkflowWith('other'), undefined)
})
