/**
 * Kills and stops real processes whose leases a three-member etcd cluster grants.
 */
import { test } from 'node:test'
import { startEtcd } from '../support/etcd-server.ts'
import { LeaderGroup } from './leader-group.ts'

// A stopped member accepts connections and never responds, which a killed one does not.
for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
  test(`no stale write commits while instances fail and etcd loses its own leader to ${signal}`, async () => {
    await using etcd = await startEtcd(3)
    using group = await LeaderGroup.start({ HOLDFAST_ETCD_URL: etcd.endpoints.join() })
    await group.waitForProgress()

    await etcd.signalLeader(signal)
    await group.killLeader()
    await group.pauseLeader(signal === 'SIGKILL' ? 'before the fence' : 'before the commit')

    await group.assertConsistent(3)
  })
}
