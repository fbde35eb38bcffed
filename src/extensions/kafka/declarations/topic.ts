/**
 * Declares the Kafka topics that a system shares with other programs: those that it consumes, and
 * the checks for those on which it publishes.
 */
import type { Contract } from '../../../calls/model/contract.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { event, type Event, type NamedOperation } from '../../../core/model/event.ts'
import { assertKnownOptions, invalidDeclaration } from '../../../core/model/options.ts'
import type { OutputOf, Schema } from '../../../core/model/schema.ts'
import { assertTopicName, type TopicMessage } from '../../../core/model/topic-message.ts'
import type { Work } from '../../../core/runtime/work.ts'

/**
 * Declares a Kafka topic that another program writes, as an event in the contract of an `external`
 * service. Each message takes effect once per subscriber, in the order of its Kafka key. A message
 * that is not valid JSON or does not match `payload` becomes a dead letter with HF_MESSAGE_INVALID.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if Kafka does not allow the name, or an option is invalid.
 * @example
 * const billing = contract('billing', {
 *   invoiced: topic('billing.invoices', {
 *     payload: z.object({ invoiceId: z.string() }),
 *     messageId: (invoice) => invoice.invoiceId,
 *   }),
 * })
 */
export function topic<P extends Schema>(
  name: string,
  options: {
    /** The schema of a decoded message. */
    readonly payload: P
    /**
     * Converts a message, including a tombstone, to the input of `payload`. It may return a promise,
     * and runs outside the transaction. If it throws, the message is retried as if its handler had failed.
     *
     * @defaultValue parses the value as JSON, and returns `null` for a tombstone
     */
    readonly decode?: (message: TopicMessage) => unknown
    /**
     * Returns a non-empty ID, so that a message that was written twice within seven days takes
     * effect once. It must identify the message, and not the entity that the message is about.
     *
     * With `'ce_id'`, the ID consists of the CloudEvents headers `ce_source` and `ce_id`. `'position'` also accepts a
     * message without them, which takes effect twice if it was written twice.
     */
    readonly messageId:
      | ((payload: OutputOf<P>, message: TopicMessage) => string)
      | 'ce_id'
      | 'position'
  },
): Event<P> {
  const where = `topic '${name}'`
  assertTopicName('topic', name)
  assertKnownOptions(where, options, ['payload', 'decode', 'messageId'])
  const { payload, decode, messageId } = options
  if (decode !== undefined && typeof decode !== 'function')
    throw invalidDeclaration(where, '`decode` must be a function')
  if (typeof messageId !== 'function' && !['ce_id', 'position'].includes(messageId)) {
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `${where}: it needs a \`messageId\`, or a message that was written twice would take effect twice`,
      fix:
        "Set `messageId` to a function that returns a message's ID, or to 'ce_id' for CloudEvents. " +
        "If the messages have no ID, accept the duplicates with 'position'.",
    })
  }
  return { ...event({ payload }), topic: { name, decode, messageId } }
}

/** A topic on which a service publishes events. */
export interface Publication {
  readonly topic: string
  /** The topic's name as the target of an edge. No service has an underscore in its name. */
  readonly target: string
  readonly events: readonly NamedOperation<Event>[]
}

/** Lists the topics that a contract's events name in `publishTo`. */
export function listPublications(contract: Contract): readonly Publication[] {
  const events = eventsOf(contract)
  return [...new Set(events.flatMap(({ publishTo }) => publishTo ?? []))].map((name) => ({
    topic: name,
    target: `topic_${name.replaceAll(/\W/g, '_')}`,
    events: events.filter(({ publishTo }) => publishTo === name),
  }))
}

/** The members of a service that name topics. */
interface TopicUser extends Pick<Work, 'name' | 'subscriptions'> {
  readonly contract: Contract
}

/** Lists the names of the topics that a service consumes or publishes on. */
export function listSharedTopics(service: TopicUser): readonly string[] {
  return [
    ...listConsumedTopics(service),
    ...listPublications(service.contract).map((each) => each.topic),
  ]
}

/** True if a contract declares nothing but topics, so that its service needs no address or stub. */
export function hasOnlyTopics(contract: Contract): boolean {
  const operations = Object.values(contract['~contract'].operations)
  return operations.length > 0 && operations.every((each) => 'topic' in each)
}

/** Describes what is wrong with a service's topics. */
export function findTopicProblems(service: TopicUser): readonly string[] {
  const { name, contract } = service
  const targets = listPublications(contract).map(({ target }) => target)
  return [
    ...eventsOf(contract)
      .filter((each) => each.topic !== undefined)
      .map(
        (each) =>
          `'${name}.${each.name}' is a topic(), which only an external service can have. To publish an event, use \`publishTo\``,
      ),
    ...findRepeated(listConsumedTopics(service)).map(
      (each) =>
        `'${name}' subscribes to the topic '${each}' twice. Declare it once, with a union as its payload`,
    ),
    ...findRepeated(targets).map(
      (each) =>
        `'${name}' publishes on two topics whose names differ only in punctuation (${each}). Rename one`,
    ),
  ]
}

function listConsumedTopics({ subscriptions }: TopicUser): readonly string[] {
  return subscriptions.flatMap((each) => each.event.topic?.name ?? [])
}

function eventsOf(contract: Contract): readonly NamedOperation<Event>[] {
  return Object.values(contract['~contract'].operations).filter((each) => each.kind === 'event')
}

function findRepeated(names: readonly string[]): readonly string[] {
  return names.filter((each, index) => names.indexOf(each) !== index)
}
