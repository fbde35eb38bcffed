/**
 * Runs the broker conformance suite against NATS JetStream.
 */
import { after, before } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { nats } from '../../packages/holdfast/src/adapters/nats/nats.ts'
import type { TestBroker } from '../support/broker-rig.ts'
import { NatsCluster } from '../support/nats-server.ts'
import { defineBrokerSuite, STORED_MESSAGES_MAX } from './broker-suite.ts'

let cluster: NatsCluster | undefined
let fixtureCount = 0

before(async () => {
  cluster = await NatsCluster.start(1)
})

after(async () => cluster?.stop())

function createTestBroker(): TestBroker {
  fixtureCount += 1
  const prefix = `rig${fixtureCount}`
  const [server] = cluster?.servers ?? []
  const servers = cluster?.urls ?? []
  return {
    createBroker: nats({ servers, prefix, messagesMax: STORED_MESSAGES_MAX, bytesMax: 16_777_216 }),
    countStored: async () => {
      const connection = await connect({ servers: servers.map((each) => each.slice(7)) })
      const manager = await jetstreamManager(connection)
      const { state } = await manager.streams.info(`${prefix}-orders-inventory`)
      await connection.close()
      return state.messages
    },
    interrupt: async () => {
      await server?.kill()
      await pause(300)
      server?.start()
      await server?.ready()
    },
  }
}

defineBrokerSuite({ name: 'NATS', createBroker: createTestBroker })
