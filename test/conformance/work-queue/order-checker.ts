/**
 * Checks the order of jobs from their rows alone, without the functions that enforce it.
 */
import assert from 'node:assert/strict'
import type { Executor } from '../../../src/core/db/connection.ts'

/**
 * Selects the running jobs beside which another claim runs one with their key, and those that have overtaken an
 * unfinished job of the same enqueue. A job of another transaction may have committed late, and a retry can bring an
 * ended job back, so neither counts.
 */
const SELECT_VIOLATIONS = `
  select running.id, other.id as other, other.status
  from hf.job as running
    join hf.job as other using (name, tenant, key)
  where running.status = 'running'
    and running.owner is not null
    and case
      when other.status = 'running' then other.owner <> running.owner
      else other.expires_at is null
        and other.started_at is null
        and other.enqueued_at = running.enqueued_at
        and other.key_position < running.key_position
    end`

/** Asserts only-first-jobs-start. */
export async function assertOrdered(db: Executor): Promise<void> {
  assert.deepEqual((await db.query(SELECT_VIOLATIONS)).rows, [], 'only-first-jobs-start')
}
