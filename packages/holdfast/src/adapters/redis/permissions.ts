/**
 * Generates Redis ACL rules that follow a system's event edges.
 *
 * Both ends of an edge write to its keys, because claiming a message is a write. Each role
 * therefore has its own selector, and only the producer's includes XADD. Redis also checks the
 * commands that a script runs.
 */
import { defaultBrokerPrefix, listBrokerUsers } from '../../events/index.ts'
import type { System } from '../../model/index.ts'
import { edgePrefix } from './names.ts'

/** Removes the user's earlier permissions, but not its passwords. */
const BASE_RULES = 'clearselectors resetkeys resetchannels -@all +ping +info +select'
const PRODUCER_COMMANDS = '+eval +exists +get +set +xlen +xadd +publish'
const CONSUMER_COMMANDS =
  '+eval +xgroup|create +xpending +xclaim +xreadgroup +xack +xdel +decrby +publish +subscribe'

/** Returns one `ACL SETUSER` command per service, each on its own line. */
export function generateRedisPermissions(
  system: System,
  prefix: string = defaultBrokerPrefix(system),
): string {
  const selector = (edge: string, commands: string): string =>
    `(~${edgePrefix(prefix, edge)}* &${edgePrefix(prefix, edge)}* ${commands})`
  const commands = listBrokerUsers(system).map(({ name, produces, consumes }) => [
    `ACL SETUSER ${name} ${BASE_RULES}`,
    ...produces.map((edge) => selector(edge.name, PRODUCER_COMMANDS)),
    ...consumes.map((edge) => selector(edge.name, CONSUMER_COMMANDS)),
  ])
  return commands.map((parts) => parts.join(' ')).join('\n')
}
