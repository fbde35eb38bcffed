/** Observes and changes the synchronous replication of a test cluster. */
import { queryOnce } from './postgres-cluster.ts'
import { eventually } from './eventually.ts'

/** The backends whose commit waits for a standby. */
export const WAITING = `from pg_stat_activity where wait_event = 'SyncRep'`

export async function countWaiting(url: string): Promise<number> {
  return (await queryOnce(url, `select ${WAITING}`)).length
}

/** Sets `synchronous_standby_names`, and returns when new sessions see the value. */
export async function setStandbyNames(url: string, names: string): Promise<void> {
  await queryOnce(url, `alter system set synchronous_standby_names = '${names}'`)
  await queryOnce(url, 'select pg_reload_conf()')
  const isSet = `select where current_setting('synchronous_standby_names') = '${names}'`
  await eventually(async () => (await queryOnce(url, isSet)).length > 0, 'the setting is loaded')
}

/** Returns when a synchronous standby is streaming and no commit is waiting. */
export async function untilReplicating(url: string): Promise<void> {
  const text = `select from pg_stat_replication where state = 'streaming' and sync_state = 'quorum'
    and not exists (select ${WAITING})`
  await eventually(async () => (await queryOnce(url, text)).length > 0, 'the standby streams')
}
