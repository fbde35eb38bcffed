/**
 * The messages of a Kafka topic that another program writes, and the rule for topic names.
 */
import { invalidDeclaration } from './options.ts'

/** A message as its producer wrote it. */
export interface TopicMessage {
  readonly key: Buffer | null
  /** `null` in a tombstone. */
  readonly value: Buffer | null
  /** The last value of each header. */
  readonly headers: ReadonlyMap<string, Buffer | null>
}

/** The topic from which an event is read, with the options of `topic`. */
export interface TopicSource {
  readonly name: string
  readonly decode: ((message: TopicMessage) => unknown) | undefined
  readonly messageId: ((payload: never, message: TopicMessage) => string) | 'ce_id' | 'position'
}

/** @throws HF_DECLARATION_INVALID unless an application may use the name for a topic. */
export function assertTopicName(where: string, name: unknown): void {
  if (typeof name === 'string' && /^(?!__|\.\.?$)[\w.-]{1,249}$/.test(name)) return
  throw invalidDeclaration(
    where,
    `'${String(name)}' is not a valid topic name. Use up to 249 letters, digits, '.', '_' and '-', without a leading '__'`,
  )
}
