/**
 * Checks the replication, elections and retention of a service's Kafka topics.
 */
import { findRisks, findUnsafeSettings, listTopics } from '../client/topics.ts'
import { inspectKafka } from '../../../serve/inspect.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { defaultBrokerPrefix } from '../../brokers/broker-prefix.ts'
import { type KafkaConfig, parseKafkaUrl } from '../declarations/settings.ts'
import type { Service } from '../../../services/model/service.ts'
import type { System } from '../../../services/model/system.ts'
import {
  type CheckResult,
  fail,
  fromError,
  pass,
  runCheck,
  unknown,
  type Verdict,
} from '../../../cli/doctor/check.ts'

/** Starts one check per topic, with the service's own credentials. */
export function checkKafka(
  system: System,
  service: Service,
  { url, urlsByService, replicas, connection, prefix = defaultBrokerPrefix(system) }: KafkaConfig,
): Promise<CheckResult>[] {
  const address = parseKafkaUrl(urlsByService.get(service.name) ?? url)
  assert(typeof address !== 'string', 'the configuration has been validated')
  return listTopics(system, service, prefix).map(async (topic) => {
    const check = async (): Promise<Verdict> => {
      const state = await inspectKafka(address, topic, connection)
      if (state === undefined) {
        const detail = `${topic.name} does not exist`
        return topic.kind === 'external'
          ? fail(detail, 'Correct its name, or ask its owner to create it.')
          : unknown(detail, 'Create it, or start the service.')
      }
      const problems = [...findUnsafeSettings(topic, state, replicas), ...findRisks(topic, state)]
      return problems.length === 0
        ? pass(`${topic.name} has safe settings, and all replicas are in sync`)
        : fail(
            `${topic.name}: ${problems.join('; ')}`,
            'Change these settings of the topic, and start any broker that is down.',
          )
    }
    return runCheck('kafka-topic', service.name, async () =>
      check().catch((error: unknown) => fromError(error, 'fail')),
    )
  })
}
