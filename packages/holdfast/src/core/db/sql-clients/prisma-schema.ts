/**
 * Reads the schema of a Prisma client. Its native engine sets the search path, but a driver adapter writes the schema
 * into each statement, so the connection does not reveal it.
 */
import { hasMethods, invoke, member } from './members.ts'

const schemas = new WeakMap<object, string | undefined>()

/** Returns the `?schema=` of the adapter's URL, which a worker with that URL would use, or else its option `schema`. */
export function adapterSchemaOf(tx: unknown): string | undefined {
  const adapter = member(tx, '_engine', 'config', 'adapter')
  if (typeof adapter !== 'object' || adapter === null) return undefined
  return schemas.getOrInsertComputed(adapter, readSchema)
}

function readSchema(adapter: object): string | undefined {
  const url = member(adapter, 'config', 'connectionString')
  const query = typeof url === 'string' ? /\?([^#]*)/.exec(url)?.[1] : undefined
  // Prisma 5 hides the adapter behind a wrapper.
  const option = hasMethods(adapter, 'getConnectionInfo')
    ? member(invoke(adapter, 'getConnectionInfo'), 'value', 'schemaName')
    : member(adapter, 'options', 'schema')
  const name = new URLSearchParams(query).get('schema') || option
  // `public` is the default, and leaves the decision to the search path.
  return typeof name === 'string' && name !== '' && name !== 'public' ? name : undefined
}
