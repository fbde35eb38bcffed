/**
 * The NATS names that the adapter uses and that the generated permissions refer to.
 */

/** Returns the name of an edge's stream, which is also the first token of its subjects. */
export function streamName(prefix: string, edge: string): string {
  return `${prefix}-${edge.replace('>', '-')}`
}

/** Returns the prefix of the subjects on which one service receives responses from JetStream. */
export function inboxPrefix(prefix: string, service: string): string {
  return `_INBOX.${prefix}.${service}`
}
