/**
 * Generates NATS users whose permissions follow a system's event edges.
 *
 * A consumer cannot see who published a message, so the server has to ensure that only an edge's
 * producer can publish to its stream.
 */
import { toEnvName } from '../../host/index.ts'
import { defaultBrokerPrefix, listBrokerUsers, type BrokerUser } from '../../events/index.ts'
import type { System } from '../../model/index.ts'
import { inboxPrefix, streamName } from './names.ts'

/**
 * Returns the `authorization` block of a NATS server configuration, with one user per service. The
 * server reads each password from the environment variable `NATS_PASSWORD_<SERVICE>`.
 */
export function generateNatsPermissions(
  system: System,
  prefix: string = defaultBrokerPrefix(system),
): string {
  const users = listBrokerUsers(system).flatMap((user) => [
    '    {',
    `      user: "${user.name}"`,
    `      password: $NATS_PASSWORD_${toEnvName(user.name)}`,
    '      permissions: {',
    `        subscribe: { allow: ["${inboxPrefix(prefix, user.name)}.>"] }`,
    '        publish: { allow: [',
    ...listPublishSubjects(prefix, user).map((subject) => `          "${subject}"`),
    '        ] }',
    '      }',
    '    }',
  ])
  return ['authorization {', '  users: [', ...users, '  ]', '}'].join('\n')
}

/** The list is never empty, because NATS treats an empty list as "allow everything". */
function listPublishSubjects(prefix: string, { produces, consumes }: BrokerUser): string[] {
  const streamOf = ({ name }: { readonly name: string }): string => streamName(prefix, name)
  return [
    '$JS.API.INFO',
    ...[...produces, ...consumes]
      .map(streamOf)
      .flatMap((stream) => [`$JS.API.STREAM.CREATE.${stream}`, `$JS.API.STREAM.INFO.${stream}`]),
    ...produces.map((edge) => `${streamOf(edge)}.*`),
    ...consumes.map(streamOf).flatMap((stream) => [
      `$JS.API.STREAM.MSG.GET.${stream}`,
      `$JS.API.CONSUMER.CREATE.${stream}.>`,
      `$JS.API.CONSUMER.INFO.${stream}.*`,
      `$JS.API.CONSUMER.DELETE.${stream}.*`,
      `$JS.API.CONSUMER.MSG.NEXT.${stream}.*`,
      `$JS.ACK.${stream}.>`,
      // Newer servers can put a domain and an account hash before the stream name.
      `$JS.ACK.*.*.${stream}.>`,
    ]),
  ]
}
