/**
 * Describes topics, and creates those that belong to Holdfast.
 */
import {
  Admin,
  type Base,
  type ClusterTopicMetadata,
  ConfigResourceTypes,
} from '@platformatic/kafka'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { isError } from '../../../core/base/errors/is-error.ts'
import { nodeRandom, nodeTimers } from '../../../core/base/world/node.ts'
import type { KafkaAddress } from '../declarations/settings.ts'
import { isKafkaError, KafkaClient, type ClientSettings } from './client.ts'
import { assertFetchIsSupported } from './fetch.ts'
import { initialSettings, type Topic, type TopicState } from './topics.ts'

type MetadataClient = Pick<Base, 'metadata'>

/** A new topic takes a moment to reach every broker. */
const RETRIES_AFTER_CREATION = 30

/** Returns the current metadata of a topic. Throws if it does not exist. */
export async function readMetadata(
  client: MetadataClient,
  name: string,
  retries = 0,
): Promise<ClusterTopicMetadata> {
  const found = (await client.metadata({ topics: [name], forceUpdate: true, retries })).topics.get(
    name,
  )
  if (found === undefined) throw new Error(`Unknown topic ${name}.`)
  return found
}

async function findMetadata(
  client: MetadataClient,
  name: string,
): Promise<ClusterTopicMetadata | undefined> {
  return readMetadata(client, name).catch((error: unknown) => {
    // The client reports this without Kafka's error code.
    if (isError(error) && error.message.startsWith('Unknown topic')) return undefined
    throw error
  })
}

/** Creates the client for `ensureTopic` and `readConfigs`. */
export function createAdmin(settings: ClientSettings, { name }: Topic): KafkaClient<Admin> {
  return new KafkaClient(settings, name, (options) => new Admin(options))
}

/** Returns a topic's metadata. A missing topic is created, unless another program owns it. */
export async function ensureTopic(
  admin: Admin,
  topic: Topic,
  replicas: number,
): Promise<ClusterTopicMetadata> {
  const found = await findMetadata(admin, topic.name)
  if (found !== undefined) return found
  if (topic.kind === 'external') {
    throw new HoldfastError('HF_BROKER_MISCONFIGURED', {
      detail: `the Kafka topic ${topic.name} does not exist`,
      fix: 'Correct its name, or ask its owner to create it.',
    })
  }
  try {
    await admin.createTopics({ topics: [topic.name], ...initialSettings(replicas) })
  } catch (error) {
    if (!isKafkaError(error, 'TOPIC_ALREADY_EXISTS')) throw error
  }
  return readMetadata(admin, topic.name, RETRIES_AFTER_CREATION)
}

/** Returns a topic's configuration, including the cluster's defaults. */
export async function readConfigs(admin: Admin, { name }: Topic): Promise<TopicState['configs']> {
  const resources = [{ resourceType: ConfigResourceTypes.TOPIC, resourceName: name }]
  const described = await admin.describeConfigs({ resources })
  return new Map(
    described.flatMap(({ configs }) => configs).map((each) => [each.name, each.value ?? null]),
  )
}

/** Describes a topic for `holdfast doctor`, or returns `undefined` if it does not exist. @throws HF_BROKER_* */
export async function inspect(
  address: KafkaAddress,
  topic: Topic,
  connection: object,
): Promise<TopicState | undefined> {
  const world = { timers: nodeTimers, random: nodeRandom }
  const client = createAdmin({ world, address, connection, clientId: 'holdfast-doctor' }, topic)
  try {
    return await client.run(async (admin) => {
      if (topic.access === 'read') await assertFetchIsSupported(admin)
      const found = await findMetadata(admin, topic.name)
      return found && { partitions: found.partitions, configs: await readConfigs(admin, topic) }
    })
  } finally {
    await client.close()
  }
}
