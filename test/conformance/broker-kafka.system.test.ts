/**
 * Runs the broker conformance suite against Kafka.
 */
import { after, before } from 'node:test'
import { Consumer } from '@platformatic/kafka'
import { kafka } from 'holdfast/kafka'
import type { Rig, TestBroker } from '../support/broker-rig.ts'
import { KafkaCluster } from '../support/kafka-server.ts'
import { defineBrokerSuite } from './broker-suite.ts'

let cluster: KafkaCluster
let fixtureCount = 0

before(async () => {
  cluster = await KafkaCluster.start()
})

after(async () => cluster.stop())

function createTestBroker(rig: Rig): TestBroker {
  fixtureCount += 1
  const prefix = `rig${fixtureCount}`
  const [server] = cluster.servers
  return {
    createBroker: kafka({ url: cluster.url, replicas: 1, prefix }),
    countStored: async () => {
      const client = new Consumer({
        clientId: 'test',
        groupId: 'test',
        bootstrapBrokers: cluster.brokers,
      })
      const ends = await client.listOffsets({ topics: [`${prefix}.orders.inventory`] })
      await client.close()
      const { rows } = await rig.inventory.database.query<{ n: number }>(
        'select sum(next_offset)::int as n from hf.kafka_position',
      )
      return Number([...ends.values()].flat().reduce((sum, each) => sum + each)) - (rows[0]?.n ?? 0)
    },
    interrupt: async () => {
      await server?.kill()
      server?.start()
      await server?.ready()
    },
  }
}

defineBrokerSuite({ name: 'Kafka', hasSizeLimit: false, createBroker: createTestBroker })
