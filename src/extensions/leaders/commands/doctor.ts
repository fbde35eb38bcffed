/**
 * Checks that an etcd cluster has a quorum.
 *
 * A member that has lost the quorum still lists all members and serves serializable reads. A
 * linearizable read succeeds only if the leader reaches a majority, and changes nothing.
 */
import { httpNetwork } from '../../../calls/http/network.ts'
import type { EtcdOptions } from '../declarations/settings.ts'
import { EtcdClient, fieldOf } from '../etcd/client.ts'
import { nodeTimers } from '../../../core/base/world/node.ts'
import { fail, fromError, pass, REQUEST_MS_MAX, type Verdict } from '../../../cli/doctor/check.ts'

/** Reads through each endpoint. */
export async function checkEtcd({ endpoints, prefix = 'holdfast' }: EtcdOptions): Promise<Verdict> {
  const network = httpNetwork()
  const read = async (endpoint: string): Promise<readonly string[]> => {
    const client = new EtcdClient({ timers: nodeTimers, network }, [endpoint], REQUEST_MS_MAX)
    await client.call('kv/range', { key: Buffer.from(`${prefix}/doctor`).toString('base64') })
    // Newer versions show the status only to administrators.
    const status = await client.call('maintenance/status', {}).catch(() => undefined)
    const alarms = fieldOf(status, 'errors')
    return Array.isArray(alarms) ? alarms.map(String) : []
  }
  const outcomes = await Promise.allSettled(endpoints.map(read))
  await network.close()
  const failures = outcomes.flatMap((each) =>
    each.status === 'rejected' ? fromError(each.reason, 'fail').detail : [],
  )
  if (failures.length > 0) {
    const summary =
      failures.length === endpoints.length
        ? 'no endpoint reaches a quorum'
        : `there is a quorum, but ${failures.length} of ${endpoints.length} endpoints do not reach it`
    const fix = 'Start the missing members, and check the endpoints and their credentials.'
    return fail(`${summary}: ${failures.join('; ')}`, fix)
  }
  const [alarm] = outcomes.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
  if (alarm !== undefined)
    return fail(`etcd reports ${alarm.trim()}`, 'Remove the cause, and run `etcdctl alarm disarm`.')
  return pass(`every endpoint reaches a quorum (${endpoints.length})`)
}
