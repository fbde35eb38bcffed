/**
 * Tests that a fenced transaction keeps its row lock while the simulator suspends it. The lock is
 * taken inside a function, so the text of the statement does not show it.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { TransactionState } from '../../../packages/dev/src/sim/database/transaction-state.ts'
import { LEASE_TABLES } from '../../../src/core/db/tables/leases.ts'
import { attemptAndCommit, InterleaverFixture, query, READ, script } from './interleaver-fixture.ts'

const SETUP = `
  ${LEASE_TABLES}
  insert into hf.lease values ('import', 1, 'old', 'infinity');
  insert into hf.accepted_token values ('import', 1)`

const FENCES = [
  {
    name: 'hf.fence',
    fence: query(`select hf.fence('import', 1, 'old')::text`),
    takeover: query(`update hf.lease set token = 2, holder = 'new'`),
  },
  {
    name: 'hf.accept_token',
    fence: query(`select hf.accept_token('import', 1)::text`),
    takeover: query(`select hf.accept_token('import', 2)::text`),
  },
]

describe('a fenced transaction in the simulator', () => {
  const fixture = new InterleaverFixture()
  let hasTables = false

  for (const { name, fence, takeover } of FENCES) {
    test(`a takeover waits for a suspended transaction that has called ${name}`, () => {
      const interleaver = fixture.createInterleaver({ shouldYield: true })
      const [leader, successor] = [new TransactionState(), new TransactionState()]
      hasTables ||= 'result' in interleaver.attempt(leader, script(SETUP))
      interleaver.attempt(leader, script('begin'))
      assert.ok('result' in interleaver.attempt(leader, fence))
      assert.ok('result' in interleaver.attempt(successor, READ), 'the leader is suspended')

      assert.deepEqual(interleaver.attempt(successor, takeover), { status: 'blocked' })

      assert.ok('result' in attemptAndCommit(interleaver, leader, script('commit')))
      assert.ok('result' in attemptAndCommit(interleaver, successor, takeover))
    })
  }
})
