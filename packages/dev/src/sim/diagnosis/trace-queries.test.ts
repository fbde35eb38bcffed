import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  inVain,
  isHarmful,
  lastOwnBefore,
  lastWrite,
  loggedAt,
  raceIn,
  type Repeated,
  repeatedIn,
  slowStatement,
  swallowedIn,
  wasUnheard,
} from './trace-queries.ts'
import { RACE } from '../database/interleaver.ts'
import type { Step } from '../trace.ts'

/** `shop>psp#0 send POST /pay 2 B 0`: one line for each step, a millisecond after one another. */
function stepsOf(text: string): readonly Step[] {
  return text
    .trim()
    .split('\n')
    .map((line, index) => {
      const [who = '', kind = '', ...detail] = line.trim().split(' ')
      return { atUs: index * 1_000, who, kind, detail: detail.join(' ') }
    })
}

/** The same charge is asked for twice, and only the first answer is lost. */
function chargedTwice(secondWrites: 0 | 1): readonly Step[] {
  return stepsOf(`
    shop>psp#0 send POST /pay 2 B 00000000
    psp#1 event serve shop>psp#0
    db:psp sql insert into charge (id) values ($1) -> 1 00000000
    shop>psp#0 answer 200 2 B 00000000
    * fault lost-answer:shop>psp#0
    shop>psp#1 send POST /pay 2 B 00000000
    psp#1 event serve shop>psp#1
    db:psp sql insert into charge (id) values ($1) -> ${secondWrites}
    db:psp sql insert into visit (id) values ($1) -> 1 00000000
    shop>psp#1 answer 200 2 B 00000000
    shop>psp#1 end received 200
    db:psp read select id from charge
    * violation always: nobody is charged twice`)
}

function onlyOne(all: readonly Repeated[]): Repeated {
  const [first] = all
  assert.ok(first !== undefined && all.length === 1)
  return first
}

test('a request that is served twice is harmful if both times wrote what the sentence reads', () => {
  const [harmful, harmless] = [chargedTwice(1), chargedTwice(0)]
  const passing = harmful.slice(0, 4)

  assert.equal(onlyOne(repeatedIn(harmful)).edge, 'shop>psp')
  assert.equal(isHarmful(onlyOne(repeatedIn(harmful)), harmful, passing), true)
  assert.equal(isHarmful(onlyOne(repeatedIn(harmless)), harmless, passing), false)
})

test('who wrote last is the request that was served then, not whoever wrote elsewhere', () => {
  assert.equal(lastWrite(chargedTwice(1)), 'POST /pay on shop>psp')
  assert.equal(lastWrite(stepsOf('db:psp sql select 1 from charge -> 1 00000000')), undefined)
})

test('what was done and never heard of is known by its answer', () => {
  const steps = chargedTwice(1)

  assert.equal(wasUnheard(steps, 'shop>psp#0'), true)
  assert.equal(wasUnheard(steps, 'shop>psp#1'), false)
})

test('a race is the write that follows it, and of what always holds only a late one counts', () => {
  const race = `
    db:bank engine ${RACE}
    db:bank sql update account set cents = $1 -> 1
    * event ${'tick\n* event '.repeat(120)}over
    * violation`
  const found = { database: 'db:bank', statement: 'update account set cents = $1' }

  assert.deepEqual(raceIn(stepsOf(`${race} settled: money`)), found)
  assert.equal(raceIn(stepsOf(`${race} always: money`)), undefined)
})

test('the statement that took long is the one that arrived late, and not what ran meanwhile', () => {
  const steps = stepsOf(`
    * fault slow-statement:feed#7
    * event statement feed#8
    db:feed sql commit -> 0
    * event statement feed#7
    db:feed sql update totals set entries = $1 -> 1`)

  assert.equal(slowStatement(steps, 'slow-statement:feed#7'), 'update totals set entries = $1')
  assert.equal(slowStatement(steps, 'sql-error:feed#7'), undefined)
})

/** One request of one key that is served twice, and what that says to the database. */
function servedWith(statement: string): readonly Step[] {
  return stepsOf(`
    shop>psp#0 send POST /pay 2 B 00000000 key 1a
    psp#1 event serve shop>psp#0
    db:psp sql ${statement} -> 1
    shop>psp#1 send POST /pay 2 B 00000000 key 1a
    psp#1 event serve shop>psp#1`)
}

test('requests of one key are one, if whoever serves them has an inbox', () => {
  assert.deepEqual(repeatedIn(servedWith('insert into hf.inbox (id) values ($1)')), [])
  assert.equal(
    onlyOne(repeatedIn(servedWith('insert into charge values ($1)'))).exchanges.length,
    2,
  )
})

test('what a sentence names by its trace is explained by the log', () => {
  const steps = stepsOf(`
    shop fact fact=failed work=shop.buy caller=client error=HF_KEY_REUSED: not the same traceId=a1
    shop fact fact=failed work=shop.sell caller=client error=HF_DB_FULL: no room traceId=b2`)

  assert.deepEqual(loggedAt(steps, 'see the log at trace b2'), {
    work: 'shop.sell',
    error: 'HF_DB_FULL: no room',
  })
  assert.equal(loggedAt(steps, 'two were sold'), undefined)
})

test('a statement is in vain if it changed nothing where it always does', () => {
  const change = 'db:bank sql update account set cents = $1'
  const look = 'db:bank sql update job set taken = $1'
  const passing = stepsOf(`${change} -> 1\n${look} -> 0`)

  assert.deepEqual(inVain(stepsOf(`${change} -> 0\n${look} -> 0`), passing), {
    database: 'db:bank',
    statement: 'update account set cents = $1',
  })
  assert.equal(inVain(stepsOf(`${look} -> 0`), passing), undefined)
})

const SERVED = 'shop fact fact=served operation=shop.buy status=200 replayed=false ms=1 traceId=a1'

function called(ended: string): string {
  return `shop fact fact=called edge=shop>psp ended=${ended} attempts=3 degraded=undefined traceId=a1`
}

test('a call is swallowed if its caller says that all is done and nobody knows whether it is', () => {
  assert.deepEqual(swallowedIn(stepsOf(`${called('unknown')}\n${SERVED}`)), {
    edge: 'shop>psp',
    operation: 'shop.buy',
  })
  assert.equal(
    swallowedIn(stepsOf(`${called('unknown')}\n${called('done')}\n${SERVED}`)),
    undefined,
  )
})

test('what is not yet committed is the last that the user wrote before the fault', () => {
  const steps = stepsOf(`
    db:bank sql update account set cents = $1 -> 1
    db:bank sql insert into hf.outbox (id) values ($1) -> 1
    * fault slow-statement:bank#7`)

  assert.equal(lastOwnBefore(steps, 'slow-statement:bank#7'), 'update account set cents = $1')
})
