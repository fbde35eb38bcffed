/**
 * HTTP push keeps what every broker keeps, in both modes of CloudEvents. It has no queue of its own: the
 * outbox is all there is.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { httpPush } from '../../packages/holdfast/src/messaging/index.ts'
import { brokerSuite } from './broker-suite.ts'

for (const mode of ['structured', 'binary'] as const) {
  brokerSuite({
    name: `HTTP push, ${mode}`,
    wants: { contentMode: mode },
    carrierOf: (rig) => ({
      createBroker: httpPush,
      countStored: async () => 0,
      interrupt: async () => {
        rig.isReachable = false
        await pause(300)
        rig.isReachable = true
      },
    }),
  })
}
