/**
 * Records which database a service's topics belong to (prefix-belongs-to-one-database).
 *
 * The record is the name of an empty topic. A group's offsets would expire, and a producer has no group.
 */
import type { Admin } from '@platformatic/kafka'
import { type PrefixOwner, sharedPrefixError } from '../../brokers/prefix-owner.ts'
import { isKafkaError } from './client.ts'

/** A service's claim to a prefix, which all its topics share. */
export class PrefixClaim {
  readonly #owner: PrefixOwner
  readonly #prefix: string
  readonly #replicas: number
  #isVerified = false

  constructor(owner: PrefixOwner, prefix: string, replicas: number) {
    this.#owner = owner
    this.#prefix = prefix
    this.#replicas = replicas
  }

  /**
   * Call it before each use of an edge's topic, because a service also starts while Kafka is down.
   *
   * @throws HF_BROKER_MISCONFIGURED (effect none), HF_DB_*, or an error of the client
   */
  async verify(admin: Admin): Promise<void> {
    if (this.#isVerified) return
    // No service has an underscore in its name, so this is not the topic of an edge.
    const start = `${this.#prefix}.${this.#owner.service}.database_`
    const own = start + (await this.#owner.readIdentity())
    const recorded = (await admin.listTopics()).filter((name) => name.startsWith(start))
    const other = recorded.find((name) => name !== own)
    if (other !== undefined) {
      throw sharedPrefixError(this.#owner, this.#prefix, {
        separate: 'its own system name or `prefix`',
        handOver: `delete the empty Kafka topic ${other}`,
      })
    }
    if (recorded.length === 0) await this.#record(admin, own)
    this.#isVerified = true
  }

  async #record(admin: Admin, name: string): Promise<void> {
    try {
      await admin.createTopics({ topics: [name], partitions: 1, replicas: this.#replicas })
    } catch (error) {
      // Where an administrator creates the topics, their ACLs keep other deployments out.
      const isNotAllowed = isKafkaError(error, 'TOPIC_AUTHORIZATION_FAILED', 'POLICY_VIOLATION')
      if (!isNotAllowed && !isKafkaError(error, 'TOPIC_ALREADY_EXISTS')) throw error
    }
  }
}
