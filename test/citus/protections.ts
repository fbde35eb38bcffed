/** Removes a protection from the running service `bank`, so that a test can show the damage. */
import type { CitusCluster } from '../support/citus-cluster.ts'

async function disable(citus: CitusCluster, name: string): Promise<void> {
  await citus.query(
    `create or replace function hf_bank.${name}() returns void language plpgsql as 'begin end'`,
  )
}

/** Citus then commits a write to one worker in one phase. */
export function removeTwoPhaseCommit(citus: CitusCluster): Promise<void> {
  return disable(citus, 'use_two_phase')
}

/** Nothing waits for the workers' commits any longer. */
export function removeCommitBarrier(citus: CitusCluster): Promise<void> {
  return disable(citus, 'finish_commits')
}
