/**
 * Kills and stops real processes whose leases a three-member etcd cluster grants.
 */
import { test } from 'node:test'
import { startEtcd } from '../support/etcd-server.ts'
import { byLevel } from '../support/level.ts'
import { LeaderGroup } from './leader-group.ts'

// A stopped member accepts connections and never responds, which a killed one does not.
const RUNS = byLevel({
  push: [['SIGSTOP', 'before the fence', 'before the commit']],
  full: [
    ['SIGKILL', 'before the fence'],
    ['SIGSTOP', 'before the commit'],
  ],
} as const)

for (const [signal, ...points] of RUNS) {
  test(`no stale write commits while instances fail and etcd loses its own leader to ${signal}`, async () => {
    await using etcd = await startEtcd(3)
    using group = await LeaderGroup.start({ HOLDFAST_ETCD_URL: etcd.endpoints.join() })
    await group.waitForProgress()

    await etcd.signalLeader(signal)
    await group.killLeader()
    for (const point of points) await group.pauseLeader(point)

    await group.assertConsistent(2 + points.length)
  })
}
