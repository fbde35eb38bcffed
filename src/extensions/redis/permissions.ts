/**
 * Generates Redis ACL rules that follow a system's event edges.
 *
 * Both ends of an edge write to its keys, because claiming a message is a write. Each role
 * therefore has its own selector, and only the producer's includes XADD. Redis also checks the
 * commands that a script runs.
 */
import { defaultBrokerPrefix } from '../brokers/broker-prefix.ts'
import type { System } from '../../services/model/system.ts'
import { edgePrefix, ownerKey } from './names.ts'

/** Removes the user's earlier permissions, but not its passwords. */
const BASE_RULES = 'clearselectors resetkeys resetchannels -@all +ping +info +select'
const PRODUCER_COMMANDS = '+eval +exists +get +set +xlen +xadd +publish'
const CONSUMER_COMMANDS =
  '+eval +xgroup|create +xgroup|delconsumer +xinfo|consumers +xpending +xclaim +xreadgroup +xack +xdel ' +
  '+decrby +publish +subscribe'

/** Returns one line with an `ACL SETUSER` command for each service, and for each external producer. */
export function generateRedisPermissions(
  system: System,
  prefix: string = defaultBrokerPrefix(system),
): string {
  const selector = (edge: string, commands: string): string =>
    `(~${edgePrefix(prefix, edge)}* &${edgePrefix(prefix, edge)}* ${commands})`
  // A service's events to itself and to foreign services do not pass through the broker.
  const edges = system.eventEdges.filter(
    ({ source, target, topic, isPushed }) => source !== target && topic === undefined && !isPushed,
  )
  const users = new Set([
    ...system.services.map(({ name }) => name),
    ...edges.map(({ source }) => source),
  ])
  const commands = [...users].map((user) => [
    `ACL SETUSER ${user} ${BASE_RULES}`,
    `(~${ownerKey(prefix, user)} +get +set)`,
    ...edges
      .filter(({ source }) => source === user)
      .map(({ name }) => selector(name, PRODUCER_COMMANDS)),
    ...edges
      .filter(({ target }) => target === user)
      .map(({ name }) => selector(name, CONSUMER_COMMANDS)),
  ])
  return commands.map((parts) => parts.join(' ')).join('\n')
}
