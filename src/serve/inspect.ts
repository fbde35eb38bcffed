/**
 * Read-only inspections of Kafka and of certificate files, for the command line.
 */
import { HoldfastError } from '../core/base/errors/error.ts'
import { isError } from '../core/base/errors/is-error.ts'
import type { Config } from '../services/config/config.ts'
import type { KafkaAddress } from '../extensions/kafka/declarations/settings.ts'
import { expandServiceName, ServiceIdentities } from '../calls/policy/service-identity.ts'
import type { Topic, TopicState } from '../extensions/kafka/client/topics.ts'
import { CertificateFiles } from '../calls/tls/certificate-files.ts'
import { importModule } from '../core/base/modules/optional-module.ts'

/** Loads the optional Kafka client and describes a topic. @throws HF_BROKER_*, HF_CONFIG_INVALID */
export async function inspectKafka(
  address: KafkaAddress,
  topic: Topic,
  connection: object = {},
): Promise<TopicState | undefined> {
  const { inspect } =
    await importKafka<typeof import('../extensions/kafka/client/topic-admin.ts')>('topic-admin')
  return inspect(address, topic, connection)
}

/** Loads the optional Kafka client, and returns the function that reads a topic's history. @throws HF_CONFIG_INVALID */
export async function loadKafkaHistory(): Promise<
  typeof import('../extensions/kafka/client/history.ts').readHistory
> {
  return (await importKafka<typeof import('../extensions/kafka/client/history.ts')>('history'))
    .readHistory
}

function importKafka<Module>(name: string): Promise<Module> {
  return importModule<Module>(`extensions/kafka/client/${name}`).catch((cause: unknown) => {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'Kafka is configured, but its client is not installed',
      fix: 'npm install @platformatic/kafka',
      cause,
    })
  })
}

/**
 * Validates a service's certificate as its host does, and returns when it expires.
 *
 * @throws HF_CERTIFICATE_INVALID (effect none), also if the renewal is overdue.
 */
export async function inspectCertificate(
  tls: Extract<Config['security'], { readonly kind: 'tls' }>,
  service: string,
): Promise<Date> {
  const paths = {
    certFile: expandServiceName(tls.certFile, service),
    keyFile: expandServiceName(tls.keyFile, service),
    caFile: expandServiceName(tls.caFile, service),
  }
  const files = await CertificateFiles.open(paths, new ServiceIdentities(tls).idOf(service))
  const [problem] = await files.reload()
  if (isError(problem)) throw problem
  return files.current.pair.chain[0].validToDate
}
