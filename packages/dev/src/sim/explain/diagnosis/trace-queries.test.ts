import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  findNoOpWrite,
  isHarmful,
  findLastWriteBefore,
  describeLastWrite,
  findLoggedError,
  findRace,
  type RepeatedRequest,
  findRepeatedRequests,
  findSlowStatement,
  findIgnoredUnknownOutcome,
  wasResponseLost,
} from './trace-queries.ts'
import { RACE_TRACE_DETAIL } from '../../database/interleaver.ts'
import type { TraceStep } from '../../kernel/trace.ts'

/**
 * Parses one step per line, such as `shop>psp#0 send POST /pay 2 B 0`. The steps are 1 ms apart.
 */
function parseSteps(text: string): readonly TraceStep[] {
  return text
    .trim()
    .split('\n')
    .map((line, index) => {
      const [source = '', kind = '', ...detail] = line.trim().split(' ')
      return { atUs: index * 1_000, source, kind, detail: detail.join(' ') }
    })
}

/** Returns a trace in which a charge is requested twice because the first response is lost. */
function chargedTwice(secondWrites: 0 | 1): readonly TraceStep[] {
  return parseSteps(`
    shop>psp#0 send POST /pay 2 B 00000000
    psp#1 event serve shop>psp#0
    db:psp sql insert into charge (id) values ($1) -> 1 00000000
    shop>psp#0 response 200 2 B 00000000
    * fault response-loss:shop>psp#0
    shop>psp#1 send POST /pay 2 B 00000000
    psp#1 event serve shop>psp#1
    db:psp sql insert into charge (id) values ($1) -> ${secondWrites}
    db:psp sql insert into visit (id) values ($1) -> 1 00000000
    shop>psp#1 response 200 2 B 00000000
    shop>psp#1 end received 200
    db:psp read select id from charge
    * violation always: no customer is charged twice`)
}

function onlyOne(all: readonly RepeatedRequest[]): RepeatedRequest {
  const [first] = all
  assert.ok(first !== undefined && all.length === 1)
  return first
}

test('a request handled twice is harmful if both attempts wrote data that the invariant reads', () => {
  const [harmful, harmless] = [chargedTwice(1), chargedTwice(0)]
  const passing = harmful.slice(0, 4)

  assert.equal(onlyOne(findRepeatedRequests(harmful)).edge, 'shop>psp')
  assert.equal(isHarmful(onlyOne(findRepeatedRequests(harmful)), harmful, passing), true)
  assert.equal(isHarmful(onlyOne(findRepeatedRequests(harmless)), harmless, passing), false)
})

test('a repeated read is not blamed for the writes of requests that ran at the same time', () => {
  const steps = parseSteps(`
    shop>psp#0 send POST /balance 2 B 00000000
    shop>psp#1 send POST /balance 2 B 00000000
    shop>psp#2 send POST /pay 2 B 00000001
    psp#1 event serve shop>psp#0
    psp#1 event serve shop>psp#1
    psp#1 event serve shop>psp#2
    db:psp sql insert into charge (id) values ($1) -> 1 00000000
    db:psp sql insert into charge (id) values ($1) -> 1 00000000
    * violation always: no customer is charged twice`)
  const fromHandler = steps.map((step) => ({ ...step, info: { operation: 'psp.pay' } }))

  assert.equal(isHarmful(onlyOne(findRepeatedRequests(steps)), steps, []), false)
  assert.equal(isHarmful(onlyOne(findRepeatedRequests(steps)), fromHandler, []), false)
})

test('the last write is attributed to the request being handled, and unrelated tables are ignored', () => {
  assert.equal(
    describeLastWrite(chargedTwice(1)),
    'the last write to the tables that this invariant read, `insert into charge (id) values ($1)` in db:psp, during POST /pay on shop>psp',
  )
  assert.equal(
    describeLastWrite(parseSteps('db:psp sql select 1 from charge -> 1 00000000')),
    undefined,
  )
})

test('detects a successful request whose response never arrived', () => {
  const steps = chargedTwice(1)

  assert.equal(wasResponseLost(steps, 'shop>psp#0'), true)
  assert.equal(wasResponseLost(steps, 'shop>psp#1'), false)
})

test('a race is attributed to the next write, and an always invariant considers only recent races', () => {
  const race = `
    db:bank engine ${RACE_TRACE_DETAIL}
    db:bank sql update account set cents = $1 -> 1
    * event ${'tick\n* event '.repeat(120)}over
    * violation`
  const found = { database: 'db:bank', statement: '`update account set cents = $1`' }

  assert.deepEqual(findRace(parseSteps(`${race} finally: money`)), found)
  assert.equal(findRace(parseSteps(`${race} always: money`)), undefined)
})

test('the slow statement is the delayed one, not one that ran in the meantime', () => {
  const steps = parseSteps(`
    * fault slow-statement:feed#7
    * event statement feed#8
    db:feed sql commit -> 0
    * event statement feed#7
    db:feed sql update totals set entries = $1 -> 1`)

  assert.equal(
    findSlowStatement(steps, 'slow-statement:feed#7'),
    '`update totals set entries = $1`',
  )
  assert.equal(findSlowStatement(steps, 'sql-error:feed#7'), undefined)
})

/**
 * Returns a trace in which a request is handled twice with the same idempotency key and runs
 * `statement`.
 */
function servedWith(statement: string): readonly TraceStep[] {
  return parseSteps(`
    shop>psp#0 send POST /pay 2 B 00000000 key 1a
    psp#1 event serve shop>psp#0
    db:psp sql ${statement} -> 1
    shop>psp#1 send POST /pay 2 B 00000000 key 1a
    psp#1 event serve shop>psp#1`)
}

test('requests with the same idempotency key count as one if the callee has an inbox', () => {
  assert.deepEqual(findRepeatedRequests(servedWith('insert into hf.inbox (id) values ($1)')), [])
  assert.equal(
    onlyOne(findRepeatedRequests(servedWith('insert into charge values ($1)'))).exchanges.length,
    2,
  )
})

test('finds the logged error for the trace ID in a violation', () => {
  const steps = parseSteps(`
    shop telemetry type=error operation=shop.buy caller=client error=HF_IDEMPOTENCY_KEY_MISMATCH: not the same traceId=a1
    shop telemetry type=error operation=shop.sell caller=client error=HF_DB_FULL: no room traceId=b2`)

  assert.deepEqual(findLoggedError(steps, 'see the log at trace b2'), {
    operation: 'shop.sell',
    error: 'HF_DB_FULL: no room',
  })
  assert.equal(findLoggedError(steps, 'two were sold'), undefined)
})

test('a write that changed no rows is reported only if it always changes rows in the passing run', () => {
  const change = 'db:bank sql update account set cents = $1'
  const poll = 'db:bank sql update job set taken = $1'
  const passing = parseSteps(`${change} -> 1\n${poll} -> 0`)

  assert.deepEqual(findNoOpWrite(parseSteps(`${change} -> 0\n${poll} -> 0`), passing), {
    database: 'db:bank',
    statement: '`update account set cents = $1`',
  })
  assert.equal(findNoOpWrite(parseSteps(`${poll} -> 0`), passing), undefined)
})

const SERVED =
  'shop telemetry type=request.completed operation=shop.buy status=200 replayed=false ms=1 traceId=a1'

function called(outcome: string): string {
  return `shop telemetry type=call.completed edge=shop>psp outcome=${outcome} attempts=3 degraded=undefined traceId=a1`
}

test('detects a handler that returns success after a call with an unknown outcome', () => {
  assert.deepEqual(findIgnoredUnknownOutcome(parseSteps(`${called('unknown')}\n${SERVED}`)), {
    edge: 'shop>psp',
    operation: 'shop.buy',
  })
  assert.equal(
    findIgnoredUnknownOutcome(parseSteps(`${called('unknown')}\n${called('ok')}\n${SERVED}`)),
    undefined,
  )
})

test("the uncommitted statement is the application's last write before the fault", () => {
  const steps = parseSteps(`
    db:bank sql update account set cents = $1 -> 1
    db:bank sql insert into hf.outbox (id) values ($1) -> 1
    * fault slow-statement:bank#7`)

  assert.equal(
    findLastWriteBefore(steps, 'slow-statement:bank#7'),
    '`update account set cents = $1`',
  )
})
