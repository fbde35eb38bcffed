/**
 * Runs the broker conformance suite against HTTP push, in both CloudEvents content modes. HTTP push
 * has no queue of its own, so messages are stored only in the outbox.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { httpPush } from '../../src/services/host/http-push.ts'
import { defineBrokerSuite } from './broker-suite.ts'

for (const mode of ['structured', 'binary'] as const) {
  defineBrokerSuite({
    name: `HTTP push, ${mode}`,
    subscriptionOptions: { contentMode: mode },
    storesMessages: false,
    createBroker: (rig) => ({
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
