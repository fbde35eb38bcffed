/**
 * Tests the rules of the work queue for events on Redis and Kafka.
 */
import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { KafkaQueues } from '../../../src/extensions/kafka/client/queues.ts'
import { RedisQueues } from '../../../src/extensions/redis/queues.ts'
import { parseKafkaUrl } from '../../../src/extensions/kafka/declarations/settings.ts'
import { postgres } from '../../support/databases.ts'
import { KafkaCluster } from '../../support/kafka-server.ts'
import { byLevel } from '../../support/level.ts'
import { RedisServer } from '../../support/redis-server.ts'
import { defineEventRules } from './event-rules.ts'
import { pulled, read } from './event-transports.ts'

const BOUNDS = { messagesMax: 10_000, bytesMax: 16_777_216 }

let redis: RedisServer
let kafka: KafkaCluster

before(async () => {
  redis = await RedisServer.start()
  kafka = await KafkaCluster.start()
})

after(() => Promise.all([redis.stop(), kafka.stop()]))

const transports = [
  pulled(
    'Redis',
    ({ world }, prefix) => new RedisQueues(world, new URL(redis.url), { ...BOUNDS, prefix }),
  ),
  read('Kafka', (context, prefix) => {
    const address = parseKafkaUrl(kafka.url)
    assert.ok(typeof address !== 'string')
    const clientId = `${prefix}.${context.service.name}`
    const settings = { world: context.world, address, connection: {}, clientId, replicas: 1 }
    return new KafkaQueues(context, settings, prefix)
  }),
]

for (const transport of transports)
  defineEventRules(postgres, transport, byLevel({ push: 1, full: Infinity }))
